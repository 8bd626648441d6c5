"""Tests of hexhub/formats/packages."""
