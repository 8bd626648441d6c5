"""Tests of hexhub/formats/network."""
