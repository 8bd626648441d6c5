"""Tests of hexhub/cli/packages."""
