"""Tests of hexhub/formats/text."""
