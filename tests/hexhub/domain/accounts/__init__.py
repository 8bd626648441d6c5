"""Tests of hexhub.domain.accounts."""
