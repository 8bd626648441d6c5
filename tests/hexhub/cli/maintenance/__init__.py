"""Tests of hexhub/cli/maintenance."""
