"""Extracts a function, callback, type or section from a page of ExDoc, EDoc or Gleam.

Pages can be megabytes long, so they are scanned in linear time and only the result is parsed.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterator
from dataclasses import dataclass
from html import unescape
from itertools import chain, islice, pairwise
from urllib.parse import unquote

from hexhub.errors import NotFound

MATCHES_MAX = 30
SUGGESTION_CANDIDATES_MAX = 2000

_ENTRY_START = re.compile(
    r'<(?P<tag>section|div) class="detail" id="(?P<exdoc>[^"]{1,300})">'
    r'|<h3 class="(?P<kind>function|typedecl)"><a name="(?P<edoc>[^"]{1,300})">'
    r'|<div class="member">\s*+<div class="member-name">\s*+<h2 id="(?P<gleam>[^"]{1,300})"'
)
_DEFAULT_ARITY = re.compile(r'<span id="([^"]{1,300})"></span>')
_CONSTRUCTOR = re.compile(r'class="constructor-name">(?:<(?:code|span)\b[^<>]*+>){1,2}(\w+)')
_EDOC_END = re.compile(r'<h2><a name=|<hr>\s*+<div class="navbar">')
_ANCHOR = re.compile(r'<(\w++)(?:><a name|[^<>]{0,300}?\sid)="([^"]{1,300})"')
_TAG = re.compile(r"<(/?)(\w++)")
_HEADINGS = ("h1", "h2", "h3", "h4", "h5", "h6")
_CONTAINERS = ("section", "div", "dl", "main")


@dataclass(frozen=True, slots=True)
class Entry:
    """A part of a page. `names` are in ExDoc's notation, such as `c:insert/2`."""

    anchor: str
    html: str
    names: tuple[str, ...] = ()


def find(page: str, reference: str) -> list[Entry]:
    """Return the entries that match an anchor or `[c:|t:]name[/arity]`, exact matches first.

    Raises NotFound, with similar names in the message.
    """
    entries = list(page_entries(page))
    found = [
        entry
        for entry in entries
        if reference == entry.anchor or any(_matches(name, reference) for name in entry.names)
    ]
    if found:
        return sorted(found, key=lambda entry: reference not in entry.names)[:MATCHES_MAX]
    if section := _section(page, reference):
        return [section]
    names = islice((name for entry in entries for name in entry.names), SUGGESTION_CANDIDATES_MAX)
    similar = difflib.get_close_matches(reference[:40], [name[:60] for name in names], n=8)
    hint = f"; similar entries: {', '.join(similar)}" if similar else ""
    raise NotFound(f"there is no {reference[:100]} on this page{hint}")


def page_entries(page: str) -> Iterator[Entry]:
    """Yield the functions, callbacks and types of a page."""
    for start, following in pairwise(chain(_ENTRY_START.finditer(page), [None])):
        assert start is not None
        html = page[start.start() : following.start() if following else None]
        anchor = _decode(start["exdoc"] or start["edoc"] or start["gleam"])
        if start["exdoc"]:
            html = _element(html, start["tag"])
            names = [anchor, *map(_decode, _DEFAULT_ARITY.findall(html))]
        elif start["gleam"]:
            html = _element(html, "div")
            names = [f"t:{anchor}" if anchor[:1].isupper() else anchor, *_CONSTRUCTOR.findall(html)]
        else:
            html = _EDOC_END.split(html, maxsplit=1)[0]
            is_type = start["kind"] == "typedecl"
            names = [
                anchor.replace("type-", "t:", 1) if is_type else "/".join(anchor.rsplit("-", 1))
            ]
        yield Entry(anchor, html, tuple(names))


def _decode(anchor: str) -> str:
    return unquote(unescape(anchor))


def _matches(candidate: str, reference: str) -> bool:
    kind, name, arity = _parse(candidate)
    wanted_kind, wanted_name, wanted_arity = _parse(reference)
    # The anchors of Gleam entries and EDoc types have no arity.
    same_arity = not arity or wanted_arity in ("", arity)
    return name == wanted_name and wanted_kind in ("", kind) and same_arity


def _parse(reference: str) -> tuple[str, str, str]:
    """Split a reference into kind, name and arity. The kind and the arity may be empty."""
    kind = reference[:2] if reference.startswith(("c:", "t:")) else ""
    rest = reference.removeprefix(kind)
    name, _, arity = rest.rpartition("/")
    if not name or not arity.isdigit():
        name, arity = rest, ""
    return kind, name.removesuffix("()").strip("'"), arity


def _section(page: str, anchor: str) -> Entry | None:
    """Return the container with this ID, or the text from this ID to the end of its section."""
    start = next((each for each in _ANCHOR.finditer(page) if _decode(each[2]) == anchor), None)
    if start is None:
        return None
    html = page[start.start() :]
    if start[1] in _CONTAINERS:
        return Entry(anchor, _element(html, start[1]))
    level = start[1] if start[1] in _HEADINGS else "h2"
    depth = 0
    for tag in _TAG.finditer(html, 1):
        closing, name = tag.groups()
        if name in _CONTAINERS:
            depth += -1 if closing else 1
        if depth < 0 or (depth == 0 and not closing and name in _HEADINGS and name <= level):
            return Entry(anchor, html[: tag.start()])
    return Entry(anchor, html)


def _element(html: str, name: str) -> str:
    """Truncate `html` at the end of the element that it starts with."""
    depth = 0
    for tag in re.finditer(rf"<(/?){name}\b", html):
        depth += -1 if tag[1] else 1
        if depth == 0:
            return f"{html[: tag.start()]}</{name}>"
    return html
