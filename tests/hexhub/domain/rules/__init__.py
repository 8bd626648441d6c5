"""Tests of hexhub.domain.rules."""
