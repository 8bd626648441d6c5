"""Indexes packages by name substring and by description word.

All names are in one string, which Python searches a thousand times faster than it loops over
packages.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable

from hexhub.derived.package_values import Name
from hexhub.services.search import query as query_syntax
from hexhub.services.search.names import ANYWHERE_MIN, NameQuery, fold
from hexhub.services.search.text import split_words

END = "\n"


class InvertedIndex:
    """Maps each term to the packages that have it."""

    def __init__(self) -> None:
        self._keys: defaultdict[str, set[Name]] = defaultdict(set)

    def update(self, key: Name, was: Collection[str], is_now: Collection[str]) -> None:
        """Replace a package's terms."""
        for text in is_now:
            self._keys[text].add(key)
        for text in set(was).difference(is_now) if was else ():
            self._keys[text].discard(key)
            if not self._keys[text]:
                del self._keys[text]

    def lookup(self, text: str) -> Collection[Name]:
        """Return the packages that have a term."""
        return self._keys.get(text, ())


class TextIndex:
    """Indexes packages by folded name and by the stems in their description."""

    def __init__(self) -> None:
        self._by_name: dict[str, tuple[Name, ...]] = {}
        self._by_word = InvertedIndex()
        self._by_short_word = InvertedIndex()
        self._names: str | None = END
        """All names with END before and after each; None when it has to be built again."""
        self._new: list[str] = []
        """New names, which are appended before the next search."""

    def update(
        self, key: Name, before: Collection[str] | None, after: Collection[str] | None
    ) -> None:
        """Update a package's stems. `before` is None for a new one, `after` for a deleted one."""
        if before is None:
            self._add_name(key)
            self._by_short_word.update(key, (), _short_words(key[1]))
        elif after is None:
            self._remove_name(key)
            self._by_short_word.update(key, _short_words(key[1]), ())
        self._by_word.update(key, before or (), after or ())

    def _add_name(self, key: Name) -> None:
        folded = fold(key[1])
        keys = self._by_name.get(folded, ())
        if not keys:
            self._new.append(folded + END)
        self._by_name[folded] = (*keys, key)

    def _remove_name(self, key: Name) -> None:
        folded = fold(key[1])
        keys = tuple(each for each in self._by_name[folded] if each != key)
        if keys:
            self._by_name[folded] = keys
        else:
            del self._by_name[folded]
            self._names = None

    def matching(self, text: str) -> set[Name]:
        """Return packages that match by name, `repository/name` or any description word."""
        found = self.find_by_stems(query_syntax.stems(text)) | self.find_by_name(text)
        repository, slash, name = text.partition("/")
        if slash:
            found.update(key for key in self.find_by_name(name) if key[0] == repository)
        return found

    def find_by_stems(self, stems: Iterable[str]) -> set[Name]:
        """Return packages whose description has any of these stems."""
        return set().union(*(self._by_word.lookup(stem) for stem in stems))

    def find_by_name(self, text: str) -> set[Name]:
        """Return the packages whose name matches a `NameQuery`."""
        wanted = NameQuery(text)
        if len(wanted.longest) >= ANYWHERE_MIN:
            candidates = self._find_by_substring(wanted.longest)
        else:
            candidates = set(self._by_short_word.lookup(wanted.longest))
            if len(text) >= ANYWHERE_MIN:
                candidates |= self._find_by_substring(wanted.folded)
        return {key for key in candidates if wanted.matches(key[1])}

    def _find_by_substring(self, text: str) -> set[Name]:
        """Return packages whose folded name contains the text."""
        found: set[Name] = set()
        if not text:
            return found
        if self._names is None:
            self._names = END + "".join(name + END for name in self._by_name)
        elif self._new:
            self._names += "".join(self._new)
        self._new.clear()
        names, at = self._names, 0
        while (at := names.find(text, at)) >= 0:
            start, end = names.rindex(END, 0, at + 1) + 1, names.index(END, at)
            found.update(self._by_name[names[start:end]])
            at = end
        return found


def _short_words(name: str) -> list[str]:
    return [word for word in split_words(name.lower()) if len(word) < ANYWHERE_MIN]
