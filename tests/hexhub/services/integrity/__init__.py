"""Tests of hexhub/services/integrity."""
