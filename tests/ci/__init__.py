"""Selects the tests of the CI gate, of a shard, and of a subject."""
