"""Tests of `cluster.storage`."""
