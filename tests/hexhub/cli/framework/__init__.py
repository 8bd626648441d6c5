"""Tests of hexhub/cli/framework."""
