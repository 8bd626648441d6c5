"""Tests of hexhub/cli/security."""
