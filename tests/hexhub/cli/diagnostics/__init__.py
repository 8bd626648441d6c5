"""Tests of hexhub/cli/diagnostics."""
