"""Tests of hexhub.sandbox."""
