"""Tests of hexhub.domain.trusted_publishing."""
