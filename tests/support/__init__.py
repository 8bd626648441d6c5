"""Nodes, packages and clients that tests and benchmarks share."""
