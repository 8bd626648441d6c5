"""Spelling suggestions for package names."""

from __future__ import annotations

import difflib
from collections.abc import Iterable

LIKENESS = 0.75
LENGTHS_APART = 2
LENGTH_MIN = 4
FOUND_MAX = 5


def suggest_names(typed: str, names: Iterable[str]) -> list[str]:
    """Return up to five names similar to the input, best match first.

    Comparison is slow, so only names with the same first letter or ending are considered.
    """
    wanted = "_".join(typed.lower().split())
    if len(wanted) < LENGTH_MIN:
        return []
    start, end = wanted[0], wanted[-3:]
    least, most = len(wanted) - LENGTHS_APART, len(wanted) + LENGTHS_APART
    near = {
        name
        for name in names
        if least <= len(name) <= most
        and (name[0] == start or name.endswith(end))
        and name != wanted
    }
    return difflib.get_close_matches(wanted, near, FOUND_MAX, LIKENESS)
