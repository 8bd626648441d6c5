"""The search language of package lists: free text and `key:value` filters."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from hexhub.services.search.text import split_words, stem

TOKEN = re.compile(r'([^\s:"]+):(?:"([^"]*)"?|(\S*))|(\S+)')
FILTERS = (
    "name",
    "description",
    "depends",
    "build_tool",
    "updated_after",
    "license",
    "owner",
    "repository",
)
LENGTH_MAX = 500
STOP_WORDS = frozenset(
    [
        "a",
        "an",
        "and",
        "are",
        "as",
        "at",
        "be",
        "by",
        "for",
        "from",
        "in",
        "is",
        "it",
        "of",
        "on",
        "or",
        "that",
        "the",
        "to",
        "with",
    ]
)
"""Words ignored in descriptions."""


@dataclass(frozen=True, slots=True)
class Query:
    """A parsed search. Empty fields do not restrict it."""

    text: str = ""
    name: str | None = None
    description: str | None = None
    depends: str | None = None
    build_tool: str | None = None
    updated_after: datetime | None = None
    extra: tuple[tuple[str, ...], ...] = ()
    license: str | None = None
    owner: str | None = None
    repository: str | None = None
    ignored: tuple[str, ...] = field(default=(), compare=False)
    """Filters with an invalid value, which are not applied."""

    @classmethod
    def parse(cls, text: str) -> Query:
        """Parse a search string. An unknown key is text, as in `JSON:API`. Never raises."""
        whole, free = text[:LENGTH_MAX].strip(), []
        filters: dict[str, str] = {}
        extra: list[tuple[str, ...]] = []
        ignored: list[str] = []
        for token in TOKEN.finditer(whole):
            key, value = _split_token(token)
            if key == "extra":
                parts = tuple(value.split(","))
                if len(parts) < 2:
                    return cls(text=" ".join(whole.split()).lower())
                extra.append(parts)
            elif key in FILTERS:
                filters[key] = value.lower()
            else:
                free.append(token[0])
        updated_after = _time(filters.get("updated_after", "").upper())
        if "updated_after" in filters and updated_after is None:
            ignored.append(f"updated_after:{filters['updated_after']}")
        return cls(
            text=" ".join(free).lower(),
            name=filters.get("name"),
            description=filters.get("description"),
            depends=filters.get("depends"),
            build_tool=filters.get("build_tool"),
            updated_after=updated_after,
            extra=tuple(extra),
            license=filters.get("license"),
            owner=filters.get("owner"),
            repository=filters.get("repository"),
            ignored=tuple(ignored),
        )


def _split_token(token: re.Match[str]) -> tuple[str, str]:
    return (token[1] or "").lower(), token[2] or token[3] or ""


def split_filters(text: str) -> tuple[str, dict[str, str]]:
    """Separate a search string's `FILTERS` from the rest, which is returned as it was typed."""
    rest, filters = [], {}
    for token in TOKEN.finditer(text[:LENGTH_MAX]):
        key, value = _split_token(token)
        if key in FILTERS:
            filters[key] = value
        else:
            rest.append(token[0])
    return " ".join(rest), filters


def with_filters(text: str, changes: Mapping[str, str]) -> str:
    """Return a search string with these filters replaced. An empty value removes its filter."""
    rest, filters = split_filters(text)
    terms = []
    for key, given in {**filters, **changes}.items():
        value = " ".join(given.replace('"', " ").split())  # the syntax cannot escape a quote
        if value:
            terms.append(f'{key}:"{value}"' if " " in value else f"{key}:{value}")
    # After an unclosed quote, filters would become part of the quoted value.
    ordered = [*terms, rest] if rest.count('"') % 2 else [rest, *terms]
    return " ".join(ordered).strip()[:LENGTH_MAX]


def _time(text: str) -> datetime | None:
    """A time in UTC or a date; anything else is ignored."""
    try:
        found = datetime.fromisoformat(text)
    except ValueError:
        return None
    if found.tzinfo is None:
        return found.replace(tzinfo=UTC)
    return found if found.utcoffset() == timedelta() else None


def pattern_matches(repository: str, name: str, pattern: str) -> bool:
    """Whether a name matches a pattern, with `*` at its start or end; `repository/name` works too."""
    (before, slash, after), name = pattern.rpartition("/"), name.lower()
    if slash and before != repository:
        return False
    core = after.strip("*")
    if after.startswith("*") and after.endswith("*"):
        return core in name
    if after.startswith("*"):
        return name.endswith(core)
    return name.startswith(core) if after.endswith("*") else name == core


def stems(text: str) -> frozenset[str]:
    """Return the stemmed words of a text, without stop words."""
    # Queries are lowercase, so `GraphQL` must remain one word.
    return frozenset(stem(word) for word in split_words(text.lower()) if word not in STOP_WORDS)


def has_license(licenses: Iterable[str], prefix: str) -> bool:
    """Whether any of the licenses begins with a text, in any letter case."""
    return any(each.lower().startswith(prefix.lower()) for each in licenses)


def contains(extra: Mapping[str, Any], wanted: tuple[str, ...]) -> bool:
    """Whether `extra` contains the value `wanted[-1]` at the key path `wanted[:-1]`."""
    value: Any = extra
    for key in wanted[:-1]:
        if not isinstance(value, Mapping) or key not in value:
            return False
        value = value[key]
    values = value if isinstance(value, list) else [value]
    return any(_same(each, wanted[-1]) for each in values)


def _same(value: object, wanted: str) -> bool:
    """Compare a value with a filter string. A numeric string matches only an integer."""
    if re.fullmatch(r"-?\d{1,18}", wanted):
        return isinstance(value, int) and not isinstance(value, bool) and value == int(wanted)
    return value == wanted
