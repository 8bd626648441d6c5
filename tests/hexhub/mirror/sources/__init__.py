"""Tests of the mirror of allowed sources."""
