"""Tests of hexhub/mirror/releases."""
