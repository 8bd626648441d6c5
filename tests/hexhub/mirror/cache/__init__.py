"""Tests of hexhub/mirror/cache."""
