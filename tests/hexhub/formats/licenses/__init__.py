"""Tests of hexhub/formats/licenses."""
