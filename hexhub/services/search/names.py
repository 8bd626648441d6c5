"""Matches and ranks package names, for hosted and upstream packages alike."""

from __future__ import annotations

import re

from hexhub.services.search.text import split_words

ANYWHERE_MIN = 3
"""A text with a word of this length matches any part of a name, any other only its whole words."""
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
        parts = split_words(name)
        if len(self.folded) >= ANYWHERE_MIN and any(
            "".join(parts[start:]).startswith(self.folded) for start in range(len(parts))
        ):
            return True
        within = name if len(self.longest) >= ANYWHERE_MIN else parts
        return all(word in within for word in self._words)

    def rank(self, name: str) -> int:
        """Return a sort key: the exact name, a prefix, a substring, all words, then no match."""
        name = name.lower()
        if name == self.name:
            return 0
        if (folded := fold(name)).startswith(self.folded):
            return 1 if folded == self.folded else 2
        return 3 if self.name in name else 4 if self.matches(name) else 5
