"""Spelling suggestions for error messages."""

from __future__ import annotations

import difflib
from collections.abc import Iterable


def nearest(word: str, known: Iterable[str]) -> str | None:
    """Return the known word most similar to `word`, or None if none is close."""
    near = difflib.get_close_matches(word[:100], list(known), n=1, cutoff=0.6)
    return near[0] if near else None


def suggestion(word: str, known: Iterable[str]) -> str:
    """Return ` (did you mean X?)` for the closest known word, or an empty string."""
    near = nearest(word, known)
    return f" (did you mean {near}?)" if near else ""


def one_of(known: Iterable[str]) -> str:
    """Return an error message that lists the allowed values."""
    return f"must be one of {', '.join(known)}"
