"""Extracts the title and visible text of an HTML page in linear time, for the search index.

`html.parser` is quadratic on unclosed tags in some supported Python versions. This is no sanitizer.
"""

from __future__ import annotations

import re
from html import unescape

_HIDDEN = frozenset({"nav", "head", "svg", "template"})
# Every alternative succeeds once it has started, so no input is scanned twice.
_MARKUP = re.compile(
    r"<!--.*?(?:-->|\Z)|<[!?][^>]*+>?"
    r"""|<(/?)([a-zA-Z][^\s/>]*+)(?:[^>=]++|="[^"]*+"?|='[^']*+'?|=){0,1000}>?""",
    re.DOTALL,
)
_RAW_TEXT_END = {"script": re.compile("</script", re.I), "style": re.compile("</style", re.I)}
_HUGE_REFERENCE = re.compile(r"&#[0-9]{20,}")
"""`unescape` raises ValueError on thousands of digits."""


def extract(page: str, length_max: int) -> tuple[str, str]:
    """The title and the text, each with whitespace collapsed and cut at `length_max`."""
    title: list[str] = []
    text: list[str] = []
    position = length = hidden = 0
    in_title = False
    while position < len(page) and length < 2 * length_max:
        markup = _MARKUP.search(page, position)
        data = page[position : markup.start() if markup else None].strip()[: 2 * length_max]
        if data and (in_title or not hidden):
            (title if in_title else text).append(unescape(_HUGE_REFERENCE.sub("", data)))
            length += len(data)
        if markup is None:
            break
        position, closing, tag = markup.end(), markup[1], (markup[2] or "").lower()
        if markup[0].endswith("/>"):
            continue
        if tag == "title":
            in_title = not closing
        elif tag == "body":
            hidden = 0
        elif tag in _HIDDEN:
            hidden = max(0, hidden + (-1 if closing else 1))
        elif tag in _RAW_TEXT_END and not closing:
            end = _RAW_TEXT_END[tag].search(page, position)
            position = end.start() if end else len(page)
    return _collapse(title)[:length_max], _collapse(text)[:length_max]


def _collapse(pieces: list[str]) -> str:
    return " ".join(" ".join(pieces).split())
