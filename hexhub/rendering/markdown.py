"""Markdown as GitHub and ExDoc read it: what both render is rendered here too."""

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

from hexhub.rendering import brackets

NESTING_MAX = 30
"""Markdown nested deeper is shown as plain text: the time for each bracket grows with the depth."""
EMOJI = re.compile(r":([a-z0-9_+-]{1,60}):")
ATTRIBUTES = re.compile(r"(?<![ \t])[ \t]*\{:([^{}\n]{1,200})\}[ \t]*$")
"""What ExDoc reads behind a heading, such as `{: .info}`. Elixir's `{:ok}` looks like it."""
ATTRIBUTE = re.compile(r"[.#][\w-]+|[\w-]+=.*")
BOXES = {
    "info": "note",
    "neutral": "note",
    "tip": "tip",
    "warning": "warning",
    "error": "caution",
}
"""ExDoc's kinds of boxes, and GitHub's that look like them."""


def parser(highlight: Callable[[str, str, str], str]) -> MarkdownIt:
    """A parser; `highlight` makes HTML of a code block from its text and its language."""
    made = MarkdownIt(
        "commonmark",
        {"html": True, "maxNesting": NESTING_MAX, "highlight": highlight, "alerts": True},
    )
    made.enable(["table", "strikethrough"])
    made.use(footnote_plugin).use(tasklists_plugin).use(gfm_autolink_plugin)
    made.use(brackets.plugin)
    made.core.ruler.push("attributes", _attributes)
    made.use(anchors_plugin, max_level=6)
    # After the anchors, which are made of the names: `:rocket: Start` is `#rocket-start`.
    made.core.ruler.push("emoji", _emoji)
    return made


def _attributes(state: StateCore) -> None:
    """Take attributes off the text that they follow; a quote whose heading has them is a box."""
    for at, token in enumerate(state.tokens):
        last = token.children[-1] if token.type == "inline" and token.children else None
        found = ATTRIBUTES.search(last.content) if last and last.type == "text" else None
        given = found[1].split() if found else []
        if last is None or found is None or not all(map(ATTRIBUTE.fullmatch, given)):
            continue
        last.content = last.content[: found.start()]
        kind = next((BOXES[name[1:]] for name in given if name[1:] in BOXES), None)
        before = state.tokens[at - 2 : at]
        if kind and [each.type for each in before] == ["blockquote_open", "heading_open"]:
            _box(state.tokens, at, kind)


def _box(tokens: list[Token], at: int, kind: str) -> None:
    """Make a box of the quote whose first heading has its text at `at`."""
    quote, opened, closed = tokens[at - 2], tokens[at - 1], tokens[at + 1]
    for token in tokens[at:]:
        if token.type == "blockquote_close" and token.level == quote.level:
            token.tag = quote.tag = "div"
            break
    quote.attrSet("class", f"markdown-alert markdown-alert-{kind}")
    opened.type, opened.tag = "paragraph_open", "p"
    closed.type, closed.tag = "paragraph_close", "p"
    opened.attrSet("class", "markdown-alert-title")


def _emoji(state: StateCore) -> None:
    """Put pictures for their names, such as `:tada:`."""
    for token in state.tokens:
        for child in token.children or ():
            if child.type == "text":
                child.content = EMOJI.sub(_pictured, child.content)


def _pictured(found: re.Match[str]) -> str:
    return _names().get(found[0], found[0])


@cache
def _names() -> dict[str, str]:
    """Every emoji by its names at GitHub and by its English one."""
    # Read when first needed: it takes longer than most READMEs.
    import emoji

    found: dict[str, str] = {}
    for picture, of in emoji.EMOJI_DATA.items():
        if of["status"] <= emoji.STATUS["fully_qualified"]:
            for name in (*of.get("alias", ()), of["en"]):
                found.setdefault(name, picture)
    return found
