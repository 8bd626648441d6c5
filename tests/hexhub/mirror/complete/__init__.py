"""Tests of the complete mirror."""
