"""Tests of the load generators and benchmarks."""
