"""Splits names and text into words, and stems them, for both indexes and their queries.

After changing a result, increment `fulltext.index.FORMAT` and `catalogue.LISTED`.
"""

from __future__ import annotations

import re
import unicodedata
from functools import lru_cache

IDENTIFIER = re.compile(r"\w+")
STEM_LENGTH_MIN = 3

_WORD = re.compile(r"[^\W_]+")
_CASE_CHANGE = re.compile(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])(?![A-Z]s\b)")
"""Separates `HTTPClient`, but not the plural `URLs`."""
_ACCENT = re.compile("[\u0300-\u036f]")
_ENDINGS = (
    (STEM_LENGTH_MIN, ("ied", "ying", "yed", "ing", "ed", "ie", "e", "y")),
    (5, ("ation", "at", "ion", "yment", "ement", "ment", "eness", "ness")),
)
"""Inflections, then derivations, each with the number of letters that must remain."""
_BASE_FORMS = frozenset({"embed", "exceed", "note", "proceed", "speed", "state", "succeed"})
"""Common words that only appear to have an ending."""


def split_words(text: str) -> list[str]:
    """Return the lowercase words without accents: `S3Client.put_file` has four."""
    if not text.isascii():
        text = _ACCENT.sub("", unicodedata.normalize("NFKD", text))
    return _WORD.findall(text if text.islower() else _CASE_CHANGE.sub(" ", text).lower())


@lru_cache(16_384)
def stem(word: str) -> str:
    """Remove English endings, so that `validates`, `validating` and `validation` are equal."""
    if word.endswith("ies"):
        word = word[:-3] + "y"
    elif word.endswith(("sses", "xes", "ches", "shes")):
        word = word[:-2]
    elif word.endswith("s") and len(word) > 2 and not word.endswith(("ss", "us", "sis", "ias")):
        word = word[:-1]
    if word in _BASE_FORMS:
        return word
    for length_min, endings in _ENDINGS:
        for ending in endings if word.endswith(endings) else ():
            rest = word.removesuffix(ending)
            if length_min <= len(rest) < len(word) and not set(rest).isdisjoint("aeiouy"):
                word = rest
                break
    is_doubled = len(word) > STEM_LENGTH_MIN and word[-1] == word[-2] and word[-1] in "bdgmnprt"
    if is_doubled or (len(word) > 5 and word.endswith("ll")):  # `running` and `cancelled`
        return word[:-1]
    return word
