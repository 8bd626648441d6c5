"""Tests of hexhub.storage.copying."""
