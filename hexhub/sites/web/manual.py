"""Render and search the manual that ships with HexHub. Loading and searching block."""

from __future__ import annotations

import posixpath
import threading
from dataclasses import dataclass
from functools import cache
from importlib import resources
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from markupsafe import Markup

from hexhub.search.index import Hit, Index
from hexhub.search.sources import Item

if TYPE_CHECKING:
    from markdown_it.token import Token

DIRECTORY = Path(str(resources.files("hexhub"))) / "manual_pages"
"""A symbolic link to docs/ in a checkout, and a copy in the wheel."""
INDEX_PAGE = "README"
RESULTS_MAX = 30
DOWNLOAD_TYPES = {".json": "application/json", ".yaml": "text/plain"}

# Concurrent first requests must load only once, and the index allows one thread at a time.
_lock = threading.Lock()


@dataclass(frozen=True, slots=True)
class Page:
    """A rendered page. `html` omits the title; `contents` has (anchor, heading) pairs."""

    title: str
    html: Markup
    contents: list[tuple[str, str]]


@dataclass(frozen=True, slots=True)
class Manual:
    """Pages and (content type, body) downloads by name, so no request path reaches the disk."""

    pages: dict[str, Page]
    downloads: dict[str, tuple[str, bytes]]
    index: Index


def load() -> Manual:
    """Return the manual, rendering and indexing it on first use."""
    with _lock:
        return _load()


def search(query: str) -> list[Hit]:
    """Return the best matching sections. The `ref` of each hit is its URL."""
    with _lock:
        return _load().index.find(query, ["manual"], None, RESULTS_MAX, 0)


@cache
def _load() -> Manual:
    # Imported here so that a node loads the parser only if its manual is read.
    from hexhub.rendering import markdown

    # The manual is trusted input, so it needs neither the rendering process nor the sanitizer.
    parser = markdown.parser(lambda _text, _language, _attributes: "")
    manual = Manual({}, {}, Index(Path(":memory:")))
    for file in sorted(DIRECTORY.rglob("*")):
        name = file.relative_to(DIRECTORY).as_posix().removesuffix(".md")
        if file.suffix in DOWNLOAD_TYPES:
            manual.downloads[name] = DOWNLOAD_TYPES[file.suffix], file.read_bytes()
        elif file.suffix == ".md":
            tokens = parser.parse(file.read_text("utf-8"))
            for token in tokens:
                _rewrite_links(token.children or [], name)
            headings = [at for at, token in enumerate(tokens) if token.type == "heading_open"]
            title = _text(tokens[headings[0] + 1])
            html = parser.renderer.render(tokens[headings[0] + 3 :], parser.options, {})
            for tag in ("pre", "table"):  # Keyboard users must be able to scroll these.
                html = html.replace(f"<{tag}>", f'<{tag} tabindex="0">')
            contents = [
                (str(tokens[at].attrs["id"]), _text(tokens[at + 1]))
                for at in headings
                if tokens[at].tag == "h2"
            ]
            manual.pages[name] = Page(title, Markup(html), contents)
            if name != INDEX_PAGE:
                manual.index.put("manual", name, "", "", _sections(name, title, tokens, headings))
    return manual


def _sections(name: str, title: str, tokens: list[Token], headings: list[int]) -> list[Item]:
    """Return one search entry per heading, with the page title as its kind."""
    return [
        Item(
            kind=title,
            ref=_url(name, "" if start == headings[0] else str(tokens[start].attrs["id"])),
            title=_text(tokens[start + 1]),
            text=" ".join(filter(None, map(_text, tokens[start + 3 : end]))),
        )
        for start, end in zip(headings, [*headings[1:], len(tokens)], strict=True)
    ]


def _text(token: Token) -> str:
    if token.children:
        return "".join(map(_text, token.children))
    return " " if token.type in ("softbreak", "html_block", "html_inline") else token.content


def _url(name: str, anchor: str) -> str:
    return f"/help/manual/{name}" + (f"#{anchor}" if anchor else "")


def _rewrite_links(tokens: list[Token], page: str) -> None:
    """Point relative links at /help. Links to source files become plain text."""
    for at, token in enumerate(tokens):
        if token.type != "link_open":
            continue
        link = urlsplit(str(token.attrs["href"]))
        if link.scheme or not link.path:
            continue
        target = posixpath.normpath(posixpath.join(posixpath.dirname(page), link.path))
        if target.startswith("../"):
            close = next(each for each in tokens[at:] if each.type == "link_close")
            token.hidden = close.hidden = True
        else:
            token.attrs["href"] = _url(target.removesuffix(".md"), link.fragment)
