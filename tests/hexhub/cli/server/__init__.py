"""Tests of hexhub/cli/server."""
