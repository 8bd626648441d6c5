"""Tests of hexhub/monitoring/metrics."""
