"""Tests of `cluster.transport`."""
