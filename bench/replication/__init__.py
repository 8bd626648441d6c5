"""Benchmarks of the replicated store and of clusters."""
