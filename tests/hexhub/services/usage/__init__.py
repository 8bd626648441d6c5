"""Tests of hexhub/services/usage."""
