"""Tests of hexhub/mirror/operations."""
