"""Tests of hexhub.storage.caches."""
