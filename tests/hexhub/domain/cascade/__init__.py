"""Tests of hexhub.domain.cascade."""
