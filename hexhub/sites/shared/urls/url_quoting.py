"""Percent-encoding for URL paths."""

from __future__ import annotations

from urllib.parse import quote


def quote_segment(text: str) -> str:
    """Percent-encode a URL path segment."""
    return quote(text, safe="@:+!$&'()*,;=-._~")


def quote_path(text: str) -> str:
    """Percent-encode a relative path, preserving slashes."""
    return quote(text, safe="/@:+!$&'()*,;=-._~")
