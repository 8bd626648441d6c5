"""Matches and ranks package names, for hosted and upstream packages alike."""

from __future__ import annotations

import re

from hexhub.search.text import split_words

ANYWHERE_MIN = 3
"""Words of at least this length match any part of a name, shorter ones only a whole word of it."""
_NAME_TEXT = re.compile(r"[\w\s.-]+")


def fold(name: str) -> str:
    """Return a package name in lowercase and without underscores."""
    return name.lower().replace("_", "")


class NameQuery:
    """A search text, whose words may be separated by spaces, hyphens, underscores or nothing."""

    def __init__(self, text: str) -> None:
        self._text = text.lower()
        self._words = split_words(self._text) if _NAME_TEXT.fullmatch(text) else []
        self.name = "_".join(self._words)
        self.folded = fold(self.name)
        self.longest = max(self._words, key=len, default="")

    def matches(self, name: str) -> bool:
        """Whether a name contains the text, or all of its words in any order."""
        folded = fold(name)
        if not self._words or self.longest not in folded:
            return False
        name = name.lower()
        if len(self._text) >= ANYWHERE_MIN and self._text in name:
            return True
        if len(self.folded) >= ANYWHERE_MIN and folded.startswith(self.folded):
            return True
        return all(
            word in (name if len(word) >= ANYWHERE_MIN else split_words(name))
            for word in self._words
        )

    def rank(self, name: str) -> int:
        """Return a sort key: the exact name, a prefix, a substring, all words, then no match."""
        name = name.lower()
        if name == self.name:
            return 0
        if (folded := fold(name)).startswith(self.folded):
            return 1 if folded == self.folded else 2
        return 3 if self.name in name else 4 if self.matches(name) else 5
