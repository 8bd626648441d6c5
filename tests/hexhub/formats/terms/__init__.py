"""Tests of hexhub/formats/terms."""
