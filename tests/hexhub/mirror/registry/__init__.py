"""Tests of hexhub/mirror/registry."""
