"""Tests of hexhub/services/sso."""
