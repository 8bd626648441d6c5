"""Tests of hexhub/formats/crypto."""
