"""Tests of hexhub.services.search."""
