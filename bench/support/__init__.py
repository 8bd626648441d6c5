"""Nodes, peers, load generators and sample data for the benchmarks."""
