"""A Markdown parser with the GitHub and ExDoc extensions."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import cache

from markdown_it import MarkdownIt
from markdown_it.rules_core import StateCore
from markdown_it.token import Token
from mdit_py_plugins.anchors import anchors_plugin
from mdit_py_plugins.footnote import footnote_plugin
from mdit_py_plugins.gfm_autolink import gfm_autolink_plugin
from mdit_py_plugins.tasklists import tasklists_plugin

from hexhub.sandbox.rendering import brackets

NESTING_MAX = 30
"""Deeper nesting is shown as plain text, because the cost of each bracket grows with the depth."""
EMOJI = re.compile(r":([a-z0-9_+-]{1,60}):")
ATTRIBUTES = re.compile(r"(?<![ \t])[ \t]*\{:([^{}\n]{1,200})\}[ \t]*$")
"""An ExDoc attribute list after a heading, such as `{: .info}`. Elixir's `{:ok}` also matches."""
ATTRIBUTE = re.compile(r"[.#][\w-]+|[\w-]+=.*")
ALERT_TYPES = {
    "info": "note",
    "neutral": "note",
    "tip": "tip",
    "warning": "warning",
    "error": "caution",
}
"""Maps ExDoc admonition classes to GitHub alert types."""


def create_parser(highlight: Callable[[str, str, str], str]) -> MarkdownIt:
    """Create a parser. `highlight` renders a code block as HTML, given its text and language."""
    md = MarkdownIt(
        "commonmark",
        {"html": True, "maxNesting": NESTING_MAX, "highlight": highlight, "alerts": True},
    )
    md.enable(["table", "strikethrough"])
    md.use(footnote_plugin).use(tasklists_plugin).use(gfm_autolink_plugin)
    md.use(brackets.plugin)
    md.core.ruler.push("attributes", _apply_attributes)
    md.use(anchors_plugin, max_level=6)
    # Must run after the anchors, which use shortcodes: `:rocket: Start` is `#rocket-start`.
    md.core.ruler.push("emoji", _replace_shortcodes)
    return md


def _apply_attributes(state: StateCore) -> None:
    """Strip attribute lists, and convert ExDoc admonitions to alerts."""
    for at, token in enumerate(state.tokens):
        last = token.children[-1] if token.type == "inline" and token.children else None
        found = ATTRIBUTES.search(last.content) if last and last.type == "text" else None
        given = found[1].split() if found else []
        if last is None or found is None or not all(map(ATTRIBUTE.fullmatch, given)):
            continue
        last.content = last.content[: found.start()]
        kind = next((ALERT_TYPES[name[1:]] for name in given if name[1:] in ALERT_TYPES), None)
        before = state.tokens[at - 2 : at]
        if kind and [each.type for each in before] == ["blockquote_open", "heading_open"]:
            _convert_to_alert(state.tokens, at, kind)


def _convert_to_alert(tokens: list[Token], at: int, kind: str) -> None:
    """Convert a blockquote to an alert. `at` is the index of its heading's inline token."""
    quote, opened, closed = tokens[at - 2], tokens[at - 1], tokens[at + 1]
    for token in tokens[at:]:
        if token.type == "blockquote_close" and token.level == quote.level:
            token.tag = quote.tag = "div"
            break
    quote.attrSet("class", f"markdown-alert markdown-alert-{kind}")
    opened.type, opened.tag = "paragraph_open", "p"
    closed.type, closed.tag = "paragraph_close", "p"
    opened.attrSet("class", "markdown-alert-title")


def _replace_shortcodes(state: StateCore) -> None:
    """Replace shortcodes such as `:tada:` with emoji."""
    for token in state.tokens:
        for child in token.children or ():
            if child.type == "text":
                child.content = EMOJI.sub(_emoji_for, child.content)


def _emoji_for(found: re.Match[str]) -> str:
    return _emoji_by_shortcode().get(found[0], found[0])


@cache
def _emoji_by_shortcode() -> dict[str, str]:
    """Map GitHub shortcodes and English names to emoji."""
    # Imported lazily, because the import takes longer than rendering most READMEs.
    import emoji

    found: dict[str, str] = {}
    for picture, of in emoji.EMOJI_DATA.items():
        if of["status"] <= emoji.STATUS["fully_qualified"]:
            for name in (*of.get("alias", ()), of["en"]):
                found.setdefault(name, picture)
    return found
