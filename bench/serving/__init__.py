"""Benchmarks of reads, publishes and searches."""
