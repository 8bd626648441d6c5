"""Tests of hexhub/cli/documentation."""
