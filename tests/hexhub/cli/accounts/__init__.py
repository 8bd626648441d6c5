"""Tests of hexhub/cli/accounts."""
