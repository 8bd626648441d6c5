"""Tests of hexhub/services/garbage_collection."""
