"""Tests of hexhub/monitoring."""
