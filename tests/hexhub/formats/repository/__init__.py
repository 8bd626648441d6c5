"""Tests of hexhub/formats/repository."""
