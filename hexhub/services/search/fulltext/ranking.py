"""Orders the best matches by how well their titles match the phrase."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping

from hexhub.services.search.fulltext.entries import Title
from hexhub.services.search.fulltext.matching import Matches
from hexhub.services.search.fulltext.phrases import STOP_WORDS, Phrase
from hexhub.services.search.sources import Item
from hexhub.services.search.text import split_words, stem

COVERAGE_BONUS = 0.2
QUOTATION_BONUS = 0.1
LITERAL_NAME_BONUS = 0.15
SECTION_WEIGHT = 0.92
HISTORY_WEIGHT = 0.6
REPEAT_WEIGHT = 0.88
KIND_WEIGHTS = {"module": 1.05, "behaviour": 1.05, "protocol": 1.05, "type": 0.85, "opaque": 0.85}

_HISTORY = re.compile(r"changelog|release.notes|v?\d{1,3}[-.]\d", re.IGNORECASE)


def rank(matches: Matches, items: Mapping[int, Item]) -> list[int]:
    """Return the entries of `items`, best first. Equal ones retain their order."""
    phrase = matches.phrase
    stems = {each for word in phrase.keywords for each in (stem(word), *phrase.synonyms(word))}
    if not phrase.is_sentence:  # `from` and `where` are also function names
        stems.update(map(stem, phrase.words))
    titles = {entry: Title.parse(item.title) for entry, item in items.items()}
    scores = {
        entry: matches.scores[entry] * _weigh(phrase, stems, item, titles[entry])
        for entry, item in items.items()
    }
    # The sections of one guide or function, and the arities or equal headings on one page, must
    # not displace all other results.
    seen = Counter[tuple[str, ...]]()
    for entry in sorted(scores, key=scores.__getitem__, reverse=True):
        title, (page, _, anchor) = titles[entry], items[entry].ref.partition("#")
        whole = title.parent if title.is_section else f"{title.parent}.{title.name}".lstrip(".")
        heading = (page, title.name.rstrip("!"), "heading")
        if anchor:
            scores[entry] *= REPEAT_WEIGHT ** (seen[page, whole] + seen[heading])
        seen.update([(page, whole), heading])
    return sorted(scores, key=scores.__getitem__, reverse=True)


def _weigh(phrase: Phrase, stems: set[str], item: Item, title: Title) -> float:
    words = split_words(title.name)
    if "".join(words) in phrase.keywords:
        coverage = 1.0
    else:
        words = [each for each in words if each not in STOP_WORDS] or words
        coverage = sum(_cover(phrase, stems, word) for word in words) / (len(words) or 1)
    # A one-word name is weak evidence for a long phrase.
    weight = 1 + COVERAGE_BONUS * coverage * min(1, len(words) / len(phrase.keywords))
    if phrase.is_name and not title.is_section:
        # Words do not distinguish letter case, arities, `!` and `?`.
        typed, name = (f".{each.replace(':', '.')}/" for each in (phrase.text, item.title))
        weight += LITERAL_NAME_BONUS * ((typed in name) + (typed.lower() in name.lower()))
    if not phrase.is_name and phrase.text.lower() in item.text.lower():
        weight += QUOTATION_BONUS * (len(phrase.words) - 1)
    if _HISTORY.match(item.ref) and "changelog" not in stems:
        weight *= HISTORY_WEIGHT
    return weight * (SECTION_WEIGHT if title.is_section else KIND_WEIGHTS.get(item.kind, 1.0))


def _cover(phrase: Phrase, stems: set[str], word: str) -> float:
    """Return the share of a title's word that the phrase contains."""
    if stem(word) in stems:
        return 1.0
    return len(phrase.words[-1]) / len(word) if word.startswith(phrase.words[-1]) else 0.0
