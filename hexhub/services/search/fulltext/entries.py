"""Converts a package's entries to index tokens. A token is a level followed by a word."""

from __future__ import annotations

import re
from bisect import bisect
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import lru_cache
from itertools import pairwise

from hexhub.services.search import spelling
from hexhub.services.search.sources import Item
from hexhub.services.search.text import IDENTIFIER, split_words, stem

LEVEL_BOUNDS = (0.7, 1.5, 3.0)
"""The weighted word frequencies at which levels 1 to 3 begin."""
NAME_LEVEL = 4
"""The level of the words in an entry's own name. Those of a short name are one level higher."""
WHOLE_NAME = "n"
"""Replaces the level in the token for a complete name."""
TYPICAL_WORDS = 80
SUMMARY_LENGTH_MAX = 160
WORD_LENGTH_MAX = 80
QUALIFIERS_MAX = 6
SPELLINGS_MAX = 5_000

ARITY = re.compile(r"/\d{1,3}\b")
_SYMBOLIC = re.compile(r"((?:\w{1,80}[.:]){0,10})([^\w\s]{1,4}|__[A-Za-z]\w{0,30}__)")
_SEPARATOR = re.compile("[.:/]")


@dataclass(frozen=True, slots=True)
class Title:
    """An entry's own name or heading, and the module, function or guide that contains it."""

    name: str
    parent: str
    is_section: bool = False

    @classmethod
    def parse(cls, title: str) -> Title:
        """Parse `Module.function/1`, `Heading - Parent` or the title of a page."""
        title = ARITY.sub("", title)
        heading, _, parent = title.rpartition(" - ")
        if heading:
            return cls(heading, parent, is_section=True)
        if " " in title:
            return cls(title, "")
        if symbolic := _SYMBOLIC.fullmatch(title):
            return cls(symbolic[2], symbolic[1][:-1])
        *modules, name = _SEPARATOR.split(title)
        return cls(name, ".".join(modules))

    def whole_names(self) -> list[str]:
        """Return `insertall`, `repoinsertall` and `ectorepoinsertall` for `Ecto.Repo.insert_all`."""
        modules = [] if self.is_section else self.parent.split(".")[-QUALIFIERS_MAX:]
        parts = ["".join(split_words(each)) for each in (*modules, self.name)]
        return ["".join(parts[start:]) for start in range(len(parts))] if parts[-1] else []


@dataclass(frozen=True, slots=True)
class AnalyzedDocs:
    """A package's entries with their tokens, and its vocabulary by first letter and length."""

    entries: list[tuple[Item, str]]
    spellings: dict[tuple[str, int], list[str]]


def analyze(package: str, items: Iterable[Item]) -> AnalyzedDocs:
    """Prepare a package's entries for the index. Slow."""
    words_of = lru_cache(50_000)(identifier_words)

    def split(text: str) -> list[str]:
        return [word for each in IDENTIFIER.findall(text) for word in words_of(each)]

    entries, counts = [], Counter[str]()
    for item in items:
        body = split(item.text)
        entries.append((item, _tokenize(package, item, body, split)))
        if len(counts) < 20 * SPELLINGS_MAX:
            counts.update(body + 2 * split(item.title))
    spellings = defaultdict(list)
    for word, count in counts.most_common(SPELLINGS_MAX):
        # A word that the text has only once may itself be a typo.
        if count > 1 and len(word) >= spelling.LENGTH_MIN and word.isalpha():
            spellings[word[0], len(word)].append(word)
    return AnalyzedDocs(entries, spellings)


def symbolic_words(name: str) -> list[str]:
    """Return a stand-in word for a name that splitting would lose, such as `|>` or `__schema__`."""
    found = _SYMBOLIC.fullmatch(name)
    # The final digit prevents stemming.
    return [f"0x{found[2].lower().encode(errors='replace').hex()}0"] if found else []


def _compounds(name: str) -> list[str]:
    """Return `oauth` and `liveview`, which a change of case splits inside a longer name."""
    names = (each for each in IDENTIFIER.findall(name) if not each.islower())
    return [a + b for each in names for a, b in pairwise(split_words(each[:WORD_LENGTH_MAX]))]


def identifier_words(identifier: str) -> list[str]:
    """Return the words of `GenServer`, and also `genserver`."""
    words = split_words(identifier[:WORD_LENGTH_MAX])
    joined = ["".join(words)] if len(words) > 1 else []
    return [*words, *joined, *(symbolic_words(identifier) if identifier[0] == "_" else ())]


def _tokenize(package: str, item: Item, body: list[str], split: Callable[[str], list[str]]) -> str:
    title = Title.parse(item.title)
    name = split(title.name) + _compounds(title.name) + symbolic_words(title.name)
    context = split(f"{package} {title.parent}") + _compounds(title.parent)
    summary = split(item.text[:SUMMARY_LENGTH_MAX].partition(". ")[0])
    length = 0.5 + 0.5 * len(body) / TYPICAL_WORDS
    frequencies = {each: count / length for each, count in Counter(map(stem, body)).items()}
    for words, weight in ((summary, 0.5 if title.is_section else 2.0), (context, 3.0)):
        for each in set(map(stem, words)):
            frequencies[each] = frequencies.get(each, 0.0) + weight
    levels = {each: bisect(LEVEL_BOUNDS, frequency) for each, frequency in frequencies.items()}
    is_short = len(split_words(title.name)) <= 2 and not title.is_section
    levels |= dict.fromkeys(map(stem, name), NAME_LEVEL + is_short)
    # The words themselves are indexed too, because a prefix can be longer than the stem.
    forms = {word: levels[stem(word)] for word in {*name, *context, *body}}
    tokens = [f"{level}{word}" for word, level in (forms | levels).items()]
    return " ".join([*tokens, *(WHOLE_NAME + each for each in title.whole_names())])
