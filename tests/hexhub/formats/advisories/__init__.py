"""Tests of hexhub/formats/advisories."""
