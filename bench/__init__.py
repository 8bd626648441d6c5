"""Benchmarks with paired comparisons. `python -m bench.SUBJECT.NAME` prints a table."""
