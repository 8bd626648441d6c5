"""Limits the time that the Markdown parser spends on unmatched brackets.

For each `[`, the parser scans ahead for the closing bracket. Real documents have a few unmatched
brackets, but thousands would take seconds.
"""

from __future__ import annotations

from types import SimpleNamespace

from markdown_it import MarkdownIt
from markdown_it.helpers import parseLinkLabel
from markdown_it.rules_inline import StateInline

UNMATCHED_MAX = 500
"""After this many unmatched brackets in a document, all brackets are literal text."""
COUNT_KEY = "hexhub open brackets"


def plugin(markdown: MarkdownIt) -> None:
    """Install the limit on unmatched brackets in a parser."""
    known = markdown.helpers
    markdown.helpers = SimpleNamespace(  # type: ignore[assignment]
        parseLinkLabel=_find_label_end,
        parseLinkDestination=known.parseLinkDestination,
        parseLinkTitle=known.parseLinkTitle,
    )
    markdown.inline.ruler.before("footnote_inline", "open_notes", _skip_unclosed_footnote)


def _find_label_end(state: StateInline, start: int, disableNested: bool = False) -> int:
    """Return the position of the closing bracket, or -1 if unmatched or past the limit."""
    count = state.env.get(COUNT_KEY, 0)
    if count >= UNMATCHED_MAX:
        return -1
    found = parseLinkLabel(state, start, disableNested)
    if found < 0:
        state.env[COUNT_KEY] = state.env.get(COUNT_KEY, 0) + 1
    return found


def _skip_unclosed_footnote(state: StateInline, silent: bool) -> bool:
    """Consume the `^` of an unclosed inline footnote, so that the footnote rule skips it."""
    if state.src[state.pos : state.pos + 2] != "^[" or _find_label_end(state, state.pos + 1) >= 0:
        return False
    if not silent:
        state.pending += "^"
    state.pos += 1
    return True
