"""Pagination parameters. Responses include no totals."""

from __future__ import annotations

from hexhub.http.call import Call

PER_PAGE = 100
DIGITS_MAX = 12


def page(call: Call) -> int:
    """Return the page number, or 1 if it is not a positive integer."""
    return max(1, _number(call.parameter("page"), 1))


def per_page(call: Call) -> int:
    """Return the page size. 100 is both the default and the maximum."""
    return min(PER_PAGE, _number(call.parameter("per_page"), PER_PAGE))


def _number(value: object, default: int) -> int:
    text = str(value) if isinstance(value, str | int) and not isinstance(value, bool) else ""
    return int(text[:DIGITS_MAX]) if text.isascii() and text.isdigit() else default
