"""Parses a package's declared licenses: SPDX expressions and free text.

A recognized license is never discarded. If the structure of a text is unclear, all licenses in it
apply.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import lru_cache

from hexhub.formats.licenses import license_names

LENGTH_MAX = 2000
"""Longer texts are not parsed."""
DEPTH_MAX = 20
UNKNOWN = "unknown"
"""The name of any unrecognized license."""

_OPERATOR = re.compile(r"([()/]|(?<![^ ()])(?:and/or|and|or)(?![^ ()]))", re.I)
_OPERATORS = {"/": "or", "and/or": "or"}
_PARENTHESES = re.compile(r"\(([^()]*)\)")
_URL = re.compile(r"(?:://|\.(?:org|com|net|io)/)[^ ()]*")
_EXCEPTION = re.compile(r" with ([A-Za-z0-9.-]++)\Z", re.I)
_REFERENCE = re.compile(r"\bsee\b", re.I)
_PARTIAL = re.compile(
    r"\bw/|(?<![\w-])(?:parts?|portions?|partly|partially|bundled|vendored)\b", re.I
)
"""A license for a part of the package is not an alternative: `AGPL-3.0 w/ MIT parts`."""
_RESTRICTION = re.compile(
    r"\b(?:not?|non|except|proprietary|(?:non)?commercial|commons.clause|like|style|based"
    r"|restrict\w*|additional|use only)\b",
    re.I,
)


@dataclass(frozen=True, slots=True)
class Terms:
    """An SPDX ID with an optional `WITH` exception, or `parts` joined by AND or by OR (`choice`)."""

    name: str = ""
    exception: str | None = None
    parts: tuple[Terms, ...] = ()
    choice: bool = False
    inferred: bool = False
    """Whether the license was extracted from free text that may contain further terms."""

    def licenses(self) -> Iterator[Terms]:
        """Every single license in the expression."""
        if not self.parts:
            yield self
        for part in self.parts:
            yield from part.licenses()

    def __str__(self) -> str:
        if not self.parts:
            return f"{self.name} WITH {self.exception}" if self.exception else self.name
        each = (f"({part})" if part.parts else str(part) for part in self.parts)
        return (" OR " if self.choice else " AND ").join(each)


def read(text: str) -> Terms:
    """Parse one entry of a package's `licenses`. Never raises; the fallback is `UNKNOWN`."""
    return _read(text) if len(text) <= LENGTH_MAX else Terms(UNKNOWN)


@lru_cache(4096)
def _read(text: str) -> Terms:
    text = unicodedata.normalize("NFKC", text)
    text = "".join(c for c in text if unicodedata.category(c) != "Cf")  # invisible characters
    if name := license_names.identify(text):
        return Terms(name)
    tokens = list(_tokenize(text))
    if not _PARTIAL.search(text) and (terms := _parse(tokens)):
        return terms
    found = (each for token in tokens if isinstance(token, Terms) for each in token.licenses())
    return _join(replace(each, inferred=True) for each in found)


def _tokenize(text: str) -> Iterator[str | Terms]:
    """Operators, parentheses, and the licenses in the text between them."""
    text = _URL.sub(lambda url: url[0].replace("/", " "), license_names.abbreviate_or_later(text))
    text = _PARENTHESES.sub(_unwrap_remark, text)
    if (see := _REFERENCE.search(text)) and not license_names.find_all(text[see.end() :]):
        text = text[: see.end()] + _OPERATOR.sub(" ", text[see.end() :])
    family = ""
    for index, part in enumerate(_OPERATOR.split(text)):
        if index % 2:
            yield _OPERATORS.get(part.lower(), part.lower())
        elif any(map(str.isalnum, part)):
            terms = _operand(part.strip())
            if terms.name == UNKNOWN and part.lower().lstrip("version .")[:1].isdigit():
                terms = _operand(f"{family} {part.strip()}")  # `GPL v2 or v3`
            family = terms.name.partition("-")[0]
            yield terms


def _unwrap_remark(match: re.Match[str]) -> str:
    """Remove parentheses unless they group licenses."""
    words, operators = _OPERATOR.subn(" ", match[1])
    groups = operators and (license_names.find_all(words) or any(map(str.isdigit, words)))
    return match[0] if groups else f" {words} "


def _operand(text: str) -> Terms:
    if name := license_names.identify(text):
        return Terms(name)
    exception = _EXCEPTION.search(text)
    if (
        exception
        and "-exception" in exception[1].lower()
        and (name := license_names.identify(text[: exception.start()]))
    ):
        return Terms(name, exception[1])
    names = license_names.find_all(text)
    if _RESTRICTION.search(text):
        names.append(UNKNOWN)  # `MIT, non-commercial` must not pass an allowlist as MIT
    return _join(Terms(name, inferred=True) for name in names)


def _parse(tokens: list[str | Terms]) -> Terms | None:
    """The expression, in which AND binds tighter than OR; None if malformed or ambiguous."""
    groups: list[list[list[Terms]]] = [[[]]]  # open parentheses > alternatives > operands
    expects_operand = True
    for token in tokens:
        if expects_operand != (isinstance(token, Terms) or token == "("):
            return None
        if isinstance(token, Terms):
            if token.parts:  # `AGPL; docs MIT or ISC`: the scope of `or` is unclear
                return None
            groups[-1][-1].append(token)
        elif token == "(":
            if len(groups) > DEPTH_MAX:
                return None
            groups.append([[]])
        elif token == ")":
            if len(groups) == 1:
                return None
            closed = _join(map(_join, groups.pop()), choice=True)
            groups[-1][-1].append(closed)
        elif token == "or":
            groups[-1].append([])
        expects_operand = token in ("(", "and", "or")
    if expects_operand or len(groups) > 1:
        return None
    return _join(map(_join, groups[0]), choice=True)


def _join(terms: Iterable[Terms], *, choice: bool = False) -> Terms:
    parts = tuple(dict.fromkeys(terms)) or (Terms(UNKNOWN),)
    return parts[0] if len(parts) == 1 else Terms(parts=parts, choice=choice)
