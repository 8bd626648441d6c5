"""Tests of `cluster.membership`."""
