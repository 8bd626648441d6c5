"""Tests of hexhub.storage.unpacked."""
