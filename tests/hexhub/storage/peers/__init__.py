"""Tests of hexhub.storage.peers."""
