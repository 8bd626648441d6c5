"""Generates docs/screenshots from a hub with example data."""
