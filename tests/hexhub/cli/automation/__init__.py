"""Tests of hexhub/cli/automation."""
