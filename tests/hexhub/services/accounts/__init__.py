"""Tests of hexhub/services/accounts."""
