"""Tests of hexhub/services/limits."""
