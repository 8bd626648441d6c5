"""Tests of hexhub/formats/dependencies."""
