"""Tests of hexhub.domain.core."""
