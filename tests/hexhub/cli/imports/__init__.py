"""Tests of hexhub/cli/imports."""
