"""Tests of hexhub/formats/git."""
