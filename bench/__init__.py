"""Benchmarks with paired comparisons. `python -m bench.NAME` prints a table."""
