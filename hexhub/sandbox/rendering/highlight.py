"""Syntax highlighting. The output contains only escaped text and spans with short class names."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterator
from html import escape
from pathlib import PurePosixPath

from pygments.lexer import Lexer
from pygments.lexers import get_lexer_by_name, get_lexer_for_filename
from pygments.token import STANDARD_TYPES
from pygments.util import ClassNotFound

HIGHLIGHTED_MAX = 400_000
"""Text with more characters than this is not highlighted."""

BY_NAME = {
    "rebar.config": "erlang",
    "rebar.lock": "erlang",
    "mix.lock": "elixir",
    "gleam.toml": "toml",
    "Makefile": "make",
    "Dockerfile": "docker",
}
BY_SUFFIX = {
    ".app.src": "erlang",
    ".hrl": "erlang",
    ".heex": "html",
    ".eex": "html",
    ".leex": "html",
    ".gleam": "gleam",
}


def lexer_for_file(name: str) -> Lexer | None:
    """The lexer for a file name; None for plain text."""
    base = PurePosixPath(name).name
    try:
        if base in BY_NAME:
            return get_lexer_by_name(BY_NAME[base])
        for suffix, language in BY_SUFFIX.items():
            if base.endswith(suffix):
                return get_lexer_by_name(language)
        return get_lexer_for_filename(base)
    except (ClassNotFound, ValueError):
        return None


def lexer_for_language(language: str) -> Lexer | None:
    """Return the lexer for a fenced code block's language, or None if it is unknown."""
    try:
        return get_lexer_by_name(language)
    except (ClassNotFound, ValueError):
        return None


def to_html(text: str, with_lexer: Lexer | None) -> str:
    """Highlight text as HTML. No span crosses a line break."""
    if with_lexer is None or len(text) > HIGHLIGHTED_MAX:
        return escape(text)
    return "\n".join(_each_line(text, with_lexer))


def _each_line(text: str, with_lexer: Lexer) -> Iterator[str]:
    """Lazily yield each line as HTML."""
    with_lexer.stripnl = False
    with_lexer.ensurenl = False
    parts: list[str] = []
    for kind, value in with_lexer.get_tokens(text):
        name = STANDARD_TYPES.get(kind) or STANDARD_TYPES.get(kind.parent or kind, "")
        for number, piece in enumerate(value.split("\n")):
            if number:
                yield "".join(parts)
                parts.clear()
            if piece:
                shown = escape(piece)
                parts.append(f'<span class="{name}">{shown}</span>' if name else shown)
    yield "".join(parts)


def render_selected_lines(
    text: str, name: str, wanted: Collection[int], seconds: float
) -> dict[int, str]:
    """Highlight the `wanted` lines, by number. Lines not reached within `seconds` are omitted."""
    with_lexer, found = lexer_for_file(name), dict[int, str]()
    if with_lexer is None or not wanted or len(text) > HIGHLIGHTED_MAX:
        return found
    last, until = max(wanted), time.process_time() + seconds
    for number, line in enumerate(_each_line(text, with_lexer), 1):
        if number in wanted:
            found[number] = line
        if number >= last or time.process_time() > until:
            break
    return found


def render_lines(text: str, name: str) -> list[str]:
    """Highlight a file and return the HTML of each line."""
    found = to_html(text, lexer_for_file(name)).split("\n")
    return found[:-1] if found and found[-1] == "" else found
