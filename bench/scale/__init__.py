"""Benchmarks of large and aged hubs."""
