"""Spelling suggestions for package names and the words of documentation."""

from __future__ import annotations

import difflib
from collections.abc import Iterable

LIKENESS = 0.75
TYPO_LIKENESS = 0.8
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


def correct_word(typed: str, words: Iterable[str]) -> str | None:
    """Return the word that was probably meant. Stricter than a suggestion, since it is applied."""
    letters = set(typed)
    near = (each for each in words if len(letters.symmetric_difference(each)) <= LENGTHS_APART)
    similar = suggest_names(typed, near) if typed.isalpha() else []
    transposed = [each for each in similar if sorted(each) == sorted(typed)]
    return next(
        iter(transposed or difflib.get_close_matches(typed, similar, 1, TYPO_LIKENESS)), None
    )
