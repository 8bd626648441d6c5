"""Tests of hexhub.runtime."""
