"""Tests of hexhub.storage.disk."""
