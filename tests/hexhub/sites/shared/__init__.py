"""Tests of hexhub/sites/shared."""
