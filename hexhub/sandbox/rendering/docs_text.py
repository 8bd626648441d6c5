"""Converts documentation pages from HTML to Markdown for programmatic clients."""

from __future__ import annotations

import re

NOISE = ("script", "style", "svg", "nav", "button", "footer", "form", "template", "noscript")
CONTROLS = (
    ".icon-action, .hover-link, .detail-link, .view-source, .sr-only, .navbar, .member-source"
)
SPANS = re.compile(r"</?span\b[^<>]*+>")
"""Syntax highlighting spans, which make up most of a page's tags."""
DETAIL = '<section class="detail"'
"""The start of a function entry in ExDoc."""
PIECE_SIZE = 150_000
"""Characters converted per task, which takes a few tenths of a second."""
SPLIT_POINTS = (DETAIL, "<h2", "<h3", "<section", "<p", "<li", "<tr", "<")
"""Markup before which a large page can be split, in order of preference."""


def split_page(page: str) -> list[str]:
    """Split a page into pieces that can be converted separately."""
    found, start = [], 0
    while len(page) - start > PIECE_SIZE:
        half, end = start + PIECE_SIZE // 2, start + PIECE_SIZE
        cuts = (page.rfind(each, half, end) for each in SPLIT_POINTS)
        cut = next((place for place in cuts if place > 0), end)
        found.append(page[start:cut])
        start = cut
    found.append(page[start:])
    return found


def to_markdown(page: str) -> str:
    """Convert a page or a fragment to Markdown, without its navigation."""
    # Imported lazily, because the worker's other tasks do not need these libraries.
    from bs4 import BeautifulSoup
    from markdownify import markdownify

    soup = BeautifulSoup(SPANS.sub("", page), "html.parser")
    for each in (*soup(NOISE), *soup.select(CONTROLS)):
        each.decompose()
    for spec in soup("tt"):  # EDoc's markup for specs
        spec.name = "code"
    found = soup.find("div", id="content") or soup.find("main")
    text = markdownify(
        str(found or soup.body or soup), heading_style="ATX", code_language_callback=_language
    )
    return re.sub(r"(?<![ \t])[ \t]+\n", "\n", re.sub(r"\n{3,}", "\n\n", text)).strip() + "\n"


def _language(block: object) -> str:
    """Return a code block's language, which ExDoc stores as a class of the `code` element."""
    code = getattr(block, "code", None)
    classes = code.get("class") if code is not None else None
    known = [
        each for each in classes or () if each not in ("makeup", "inline", "hljs", "hljs-ignore")
    ]
    return str(known[0]) if known else ""
