"""Benchmarks of installs through the mirror."""
