"""Tests of hexhub.domain.catalog."""
