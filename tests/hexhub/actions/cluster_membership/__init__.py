"""Tests of hexhub/actions/cluster_membership."""
