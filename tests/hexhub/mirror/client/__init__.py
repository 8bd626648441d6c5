"""Tests of hexhub/mirror/client."""
