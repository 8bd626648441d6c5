"""Selects the part of an entry's text that a result shows, and marks the matches in it."""

from __future__ import annotations

from functools import cache

from hexhub.services.search.fulltext.entries import identifier_words
from hexhub.services.search.fulltext.phrases import Phrase
from hexhub.services.search.text import IDENTIFIER, stem

LENGTH = 170
LEAD = 40
"""Characters before the first match, if the excerpt is not the beginning of the text."""


class Excerpts:
    """Builds the excerpts of one search."""

    def __init__(self, phrase: Phrase) -> None:
        self._stems = {stem(word) for word in phrase.keywords}
        self._prefix = phrase.keywords[-1]
        self._initials = tuple(word[0] for word in phrase.keywords)
        self._matches = cache(self._has_keyword)

    def build(self, text: str) -> tuple[str, ...]:
        """Return plain text in pieces. Every second piece is a match."""
        lower = text.lower()
        first = min((at for each in self._stems if (at := lower.find(each)) >= 0), default=0)
        start = 0
        if first > LENGTH - LEAD:
            start = max(text.find(" ", first - LEAD, first) + 1, first - LEAD)
        shown = text[start : start + LENGTH]
        if start + LENGTH < len(text):
            shown = (shown.rpartition(" ")[0] or shown) + "…"
        shown = "…" + shown if start else shown
        pieces, end = [], 0
        for found in IDENTIFIER.finditer(shown):
            if self._matches(found[0]):
                pieces += [shown[end : found.start()], found[0]]
                end = found.end()
        return (*pieces, shown[end:])

    def _has_keyword(self, identifier: str) -> bool:
        is_word = identifier.isascii() and identifier.isalpha() and identifier.islower()
        if is_word and not identifier.startswith(self._initials):
            return False  # most of the text, which is not worth splitting and stemming
        return any(
            word.startswith(self._prefix) or stem(word) in self._stems
            for word in identifier_words(identifier)
        )
