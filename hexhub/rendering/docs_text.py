"""Pages of documentation as Markdown, for readers that are programs."""

from __future__ import annotations

import re

NOISE = ("script", "style", "svg", "nav", "button", "footer", "form", "template", "noscript")
CONTROLS = (
    ".icon-action, .hover-link, .detail-link, .view-source, .sr-only, .navbar, .member-source"
)
SPANS = re.compile(r"</?span\b[^<>]*+>")
"""Most tags of a page colour its code."""
DETAIL = '<section class="detail"'
"""How ExDoc begins the part about a function."""
PIECE_SIZE = 150_000
"""Characters of a page that are read in one go, which takes some tenths of a second."""
CUTS = (DETAIL, "<h2", "<h3", "<section", "<p", "<li", "<tr", "<")
"""Before what a large page is cut, the best first."""


def pieces(page: str) -> list[str]:
    """Split a page into pieces that can be converted separately."""
    found, start = [], 0
    while len(page) - start > PIECE_SIZE:
        half, end = start + PIECE_SIZE // 2, start + PIECE_SIZE
        cuts = (page.rfind(each, half, end) for each in CUTS)
        cut = next((place for place in cuts if place > 0), end)
        found.append(page[start:cut])
        start = cut
    found.append(page[start:])
    return found


def markdown(page: str) -> str:
    """Convert a page or a fragment to Markdown, without its navigation."""
    # Imported with the first page: the other tasks of this process do not need them.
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
    """ExDoc names the language of a block as a class of its code."""
    code = getattr(block, "code", None)
    classes = code.get("class") if code is not None else None
    known = [
        each for each in classes or () if each not in ("makeup", "inline", "hljs", "hljs-ignore")
    ]
    return str(known[0]) if known else ""
