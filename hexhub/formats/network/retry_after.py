"""The Retry-After header."""

from __future__ import annotations

from datetime import datetime
from email.utils import parsedate_to_datetime


def parse(header: str, now: datetime) -> float | None:
    """Return the delay in seconds, given as a number or a date; None if it is invalid."""
    text = header.strip()
    if text.isascii() and text.isdigit():
        return float(text[:9])
    try:
        return max(0.0, (parsedate_to_datetime(text) - now).total_seconds())
    except (ValueError, TypeError, OverflowError):
        return None
