"""Tests of `cluster.consensus`."""
