"""Tests of hexhub.storage.ownership."""
