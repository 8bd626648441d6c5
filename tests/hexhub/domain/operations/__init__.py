"""Tests of hexhub.domain.operations."""
