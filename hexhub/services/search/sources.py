"""Extracts searchable text from a docs archive: ExDoc's search data, or else the HTML pages.

Archives are untrusted. Their scripts never run, and the number and length of entries are limited.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import islice

import msgspec

from hexhub.errors import TooLarge
from hexhub.formats.text import bounded_json, html_text
from hexhub.sandbox.rendering import docs_entries
from hexhub.storage.unpacked import Pack

ITEMS_MAX = 20_000
TEXT_MAX = 4_000
TITLE_MAX = 200
DATA_MAX = 32_000_000
DATA_VALUES_MAX = 500_000
PAGE_MAX = 2_000_000
UNINDEXED = ("404.html", "search.html")
NAVIGATION = re.compile(r'<span class="sr-only">[^<]{0,100}</span>')

SEARCH_DATA = re.compile(
    r"(?:dist/)?search_data-[0-9A-Za-z]+\.js|search-data\.json|search_data\.js"
)
PICTURE_OR_LINK = re.compile(r"!?\[([^][\n]{0,300})\]\([^()\s]{0,300}\)")
MARKS = re.compile(
    r"```[\w-]*|~~~[\w-]*|`|\*\*|^\s{0,3}(?:#{1,6}|>|[-*+])\s|<!--.{0,200}?-->|\{: \.[\w .]*\}",
    re.M,
)


@dataclass(frozen=True, slots=True)
class Item:
    """An entry of the index: its kind, where it is in the archive, its title and its text."""

    kind: str
    ref: str
    title: str
    text: str


def extract_items(pack: Pack) -> tuple[list[Item], bool]:
    """Return at most ITEMS_MAX entries, preferably whole pages, and whether any are omitted."""
    if found := list(islice(_search_data(pack), DATA_VALUES_MAX)):
        if len(found) > ITEMS_MAX:
            found.sort(key=lambda item: "#" in item.ref)
        return found[:ITEMS_MAX], len(found) > ITEMS_MAX
    paths = [each for each in pack.entries if each.endswith(".html") and each not in UNINDEXED]
    fitting = [each for each in paths if pack.entries[each].size <= PAGE_MAX][:ITEMS_MAX]
    members: list[Item] = []
    room = ITEMS_MAX - len(fitting)
    for path in fitting:
        page = pack.read(pack.entries[path]).decode("utf-8", "replace")
        title, text = html_text.extract(page, TEXT_MAX)
        found.append(Item("page", path, (title or path)[:TITLE_MAX], text))
        members += islice(_members(path, page), room + 1 - len(members))
    return found + members[:room], len(fitting) < len(paths) or len(members) > room


def _search_data(pack: Pack) -> Iterator[Item]:
    for path in pack.entries:
        if not SEARCH_DATA.fullmatch(path) or pack.entries[path].size > DATA_MAX:
            continue
        text = pack.read(pack.entries[path])
        start = text.find(b"{")
        if not text.lstrip().startswith((b"searchData", b"{", b"[", b"window.")) or start < 0:
            continue
        try:
            value = bounded_json.decode(text[start:].rstrip().rstrip(b";"), DATA_VALUES_MAX)
        except (msgspec.DecodeError, RecursionError, TooLarge, UnicodeDecodeError):
            continue
        rows = value.get("items") or value.get("data") if isinstance(value, dict) else None
        for row in rows if isinstance(rows, list) else ():
            item = _item(row)
            if item is not None:
                yield item


def _item(row: object) -> Item | None:
    if not isinstance(row, dict):
        return None
    title, ref = row.get("title"), row.get("ref")
    if not isinstance(title, str) or not isinstance(ref, str) or not _is_inside(ref):
        return None
    text = row.get("doc") or row.get("content") or ""
    parent = row.get("parentTitle")
    if parent and isinstance(text, str):
        text = text.rsplit("\nSynonyms:\n", 1)[0]  # Gleam repeats the title for its own search
    if isinstance(parent, str) and parent and parent not in title:
        title = f"{parent}.{title}"
    kind = row.get("type")
    return Item(
        kind=kind[:40] if isinstance(kind, str) else "page",
        ref=ref[:1000],
        title=title[:TITLE_MAX],
        text=_plain(text) if isinstance(text, str) else "",
    )


def _plain(text: str) -> str:
    """Markdown without most of its markup, for short excerpts."""
    text = PICTURE_OR_LINK.sub(r"\1", text[: 4 * TEXT_MAX])
    return " ".join(MARKS.sub(" ", text).split())[:TEXT_MAX]


def _is_inside(ref: str) -> bool:
    """Whether a reference leads to a page of the archive, and not elsewhere."""
    path = ref.partition("#")[0].partition("?")[0]
    return not (":" in path or path.startswith(("/", "\\")) or ".." in path.split("/"))


def _members(path: str, page: str) -> Iterator[Item]:
    """EDoc and ExDoc before 0.30 have no usable search data."""
    module = path.removesuffix(".html").rpartition("/")[2]
    separator = "." if module[:1].isupper() else ":"
    for each in docs_entries.page_entries(page):
        kind = {"t:": "type", "c:": "callback"}.get(each.names[0][:2])
        title = module + separator + each.names[0][2 if kind else 0 :]
        text = html_text.extract(NAVIGATION.sub("", each.html), TEXT_MAX)[1]
        yield Item(kind or "function", f"{path}#{each.anchor}", title[:TITLE_MAX], text)
