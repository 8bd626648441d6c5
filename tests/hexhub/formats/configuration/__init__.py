"""Tests of hexhub/formats/configuration."""
