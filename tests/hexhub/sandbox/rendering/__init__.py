"""Tests of hexhub.sandbox.rendering."""
