"""Tests of `cluster.maintenance`."""
