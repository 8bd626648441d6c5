"""Tests of hexhub.domain.sso."""
