"""Render the manual that ships with HexHub."""

from __future__ import annotations

import asyncio
import posixpath
import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cache
from importlib import resources
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar
from urllib.parse import urlsplit

from markupsafe import Markup

from hexhub.services.search.sources import Item

if TYPE_CHECKING:
    from markdown_it.token import Token

DIRECTORY = Path(str(resources.files("hexhub"))) / "manual_pages"
"""A symbolic link to docs/ in a checkout, and a copy in the wheel."""
INDEX_PAGE = "README"
DOWNLOAD_TYPES = {
    ".json": "application/json; charset=utf-8",
    ".yaml": "text/plain; charset=utf-8",
    ".svg": "image/svg+xml",
    ".webp": "image/webp",
}
SNIPPET_MARKER = re.compile(r"<!-- snippet: (\S+) (\S+) -->\s*")
SEPARATOR = "\0"
"""Stands for a snippet in rendered HTML. The parser replaces this character in a page's text."""

T = TypeVar("T")

# Anonymous readers must not occupy the shared pool.
_thread = ThreadPoolExecutor(1, thread_name_prefix="manual")


@dataclass(frozen=True, slots=True)
class SnippetBlock:
    """A code block that a hub renders for each request. `repository` is the manual's example."""

    name: str
    repository: str
    heading: str


@dataclass(frozen=True, slots=True)
class Page:
    """A rendered page, which is cached for all readers and so contains nothing about a hub.

    `parts` is the HTML below the title, split at its snippets. `contents` has (anchor, heading)
    pairs. `code_spans` has each section's inline code by its URL, and `passages` its possible
    excerpts.
    """

    title: str
    parts: list[Markup | SnippetBlock]
    contents: list[tuple[str, str]]
    sections: list[Item]
    code_spans: dict[str, list[str]]
    passages: dict[str, list[str]]


async def page(name: str) -> Page | None:
    """Return a page by its path without `.md`, rendering it on first use."""
    return await run(lambda: _render(name) if f"{name}.md" in _files() else None)


async def download(name: str) -> tuple[str, bytes] | None:
    """Return the content type and body of an image or another file of the manual."""
    content_type = DOWNLOAD_TYPES.get(posixpath.splitext(name)[1])
    if content_type is None or name not in await run(_files):
        return None
    return content_type, await run((DIRECTORY / name).read_bytes)


async def run(work: Callable[[], T]) -> T:
    return await asyncio.get_running_loop().run_in_executor(_thread, work)


@cache
def _files() -> frozenset[str]:
    """List the manual's files. A request can read only these."""
    return frozenset(file.relative_to(DIRECTORY).as_posix() for file in DIRECTORY.rglob("*.*"))


def pages() -> dict[str, Page]:
    """Render every page except the index. Call this only through `run`."""
    names = [name for name, suffix in map(posixpath.splitext, sorted(_files())) if suffix == ".md"]
    return {name: _render(name) for name in names if name != INDEX_PAGE}


@cache
def _render(name: str) -> Page:
    # Imported here so that a node loads the parser only if its manual is read.
    from hexhub.sandbox.rendering import markdown

    # The manual is trusted input, so it needs neither the rendering process nor the sanitizer.
    parser = markdown.create_parser(lambda _text, _language, _attributes: "")
    tokens = parser.parse((DIRECTORY / f"{name}.md").read_text("utf-8"))
    for token in tokens:
        _rewrite_links(token.children or [], name)
    headings = [at for at, token in enumerate(tokens) if token.type == "heading_open"]
    title = _text(tokens[headings[0] + 1])
    sections = _sections(name, title, tokens, headings)
    bodies = {
        section.ref: tokens[start:end]
        for section, (start, end) in zip(sections, pairwise([*headings, len(tokens)]), strict=True)
    }
    code_spans = {ref: _code_spans(body) for ref, body in bodies.items()}
    passages = {ref: _passages(body) or _passages(tokens)[:1] for ref, body in bodies.items()}
    blocks = _extract_snippets(tokens)
    html = parser.renderer.render(tokens[headings[0] + 3 :], parser.options, {})
    for tag in ("pre", "table"):  # Keyboard users must be able to scroll these.
        html = html.replace(f"<{tag}>", f'<{tag} tabindex="0">')
    contents = [
        (str(tokens[at].attrs["id"]), _text(tokens[at + 1]))
        for at in headings
        if tokens[at].tag == "h2"
    ]
    first, *rest = map(Markup, html.split(SEPARATOR))
    parts: list[Markup | SnippetBlock] = [first]
    for block, text in zip(blocks, rest, strict=True):
        parts += block, text
    return Page(title, parts, contents, sections, code_spans, passages)


def _extract_snippets(tokens: list[Token]) -> list[SnippetBlock]:
    """Replace each marked code block with `SEPARATOR`, and return the blocks in order."""
    blocks, heading = [], ""
    for token, following in pairwise(tokens):
        if token.type == "heading_open":
            heading = _text(following)
        elif token.type == "html_block" and (marker := SNIPPET_MARKER.fullmatch(token.content)):
            blocks.append(SnippetBlock(marker[1], marker[2], heading))
            token.content = ""
            following.type, following.content = "html_block", SEPARATOR
    return blocks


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


def _passages(tokens: list[Token]) -> list[str]:
    """Return a section's sentences and table rows, without code blocks."""
    found: list[str] = []
    cells: list[str] = []
    for token, following in pairwise(tokens):
        if token.type == "paragraph_open":
            found += re.split(r"(?<=[.?]) ", re.sub(":$", ".", _text(following)))
        elif token.type == "td_open":
            cells.append(_text(following))
        elif token.type == "tr_close":
            found.append(" · ".join(filter(None, cells)))
            cells = []
    return list(filter(None, found))


def _code_spans(tokens: list[Token]) -> list[str]:
    children = (child for token in tokens for child in token.children or ())
    return [child.content for child in children if child.type == "code_inline"]


def _text(token: Token) -> str:
    if token.type == "image":
        return ""
    if token.children:
        return "".join(map(_text, token.children))
    return " " if token.type in ("softbreak", "html_block", "html_inline") else token.content


def _url(name: str, anchor: str) -> str:
    return f"/help/manual/{name}" + (f"#{anchor}" if anchor else "")


def _rewrite_links(tokens: list[Token], page: str) -> None:
    """Point relative links and images at /help. Links to source files become plain text."""
    for at, token in enumerate(tokens):
        attribute = {"link_open": "href", "image": "src"}.get(token.type)
        if attribute is None:
            continue
        link = urlsplit(str(token.attrs[attribute]))
        if link.scheme or not link.path:
            continue
        target = posixpath.normpath(posixpath.join(posixpath.dirname(page), link.path))
        if target.startswith("../"):
            close = next(each for each in tokens[at:] if each.type == "link_close")
            token.hidden = close.hidden = True
        else:
            token.attrs[attribute] = _url(target.removesuffix(".md"), link.fragment)
