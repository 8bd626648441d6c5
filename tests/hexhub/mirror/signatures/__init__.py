"""Tests of hexhub/mirror/signatures."""
