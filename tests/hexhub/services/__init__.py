"""Tests of hexhub/services."""
