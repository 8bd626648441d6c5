"""Parses Elixir terms without evaluating them."""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from hexhub.errors import Malformed

DEPTH_MAX = 32
TOKENS_MAX = 1_000_000
_LOCATED_DEPTH = 4  # the entries of a lock file are no deeper; a line number costs memory
_SHOWN = 40  # characters of an invalid term that an error shows

# A match holds the GIL, so runs of comments and of escapes are bounded.
_TOKEN = re.compile(
    r"(?:[\s,]++|\#[^\n]*+){0,20000}+(?:"  # commas are redundant, so they are skipped
    r'(?P<key>(?:"(?:[^"\\]++|\\.){0,20000}+"|[A-Za-z_]\w*+[?!]?):(?=\s))'
    r'|(?P<text>"(?:[^"\\]++|\\.){0,20000}+")'
    r'|(?P<atom>:(?:"(?:[^"\\]++|\\.){0,20000}+"|[A-Za-z_][\w@]*+[?!]?)|(?:true|false|nil)\b)'
    r"|(?P<number>-?[0-9][0-9_]*+(?:\.[0-9]++)?)"
    r"|(?P<open>%\{|\{|\[)"
    r"|(?P<close>[}\]])"
    r"|(?P<arrow>=>)"
    r"|(?P<conflict><<<<<<<|=======|>>>>>>>)"
    r")",
    re.DOTALL,
)
_REST = re.compile(r"(?:[\s,]++|\#[^\n]*+){0,20000}+")
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
_CLOSES = {"%{": "}", "#{": "}", "{": "}", "[": "]"}


class Atom(str):
    """An atom, by its name."""

    __slots__ = ()


class LocatedString(str):
    """A string or key near the top level, with its line number."""

    __slots__ = ("line",)
    line: int


@dataclass(slots=True)
class _Container:
    opening: str
    items: list[object] = field(default_factory=list)
    keys: list[object] = field(default_factory=list)
    """The pending key, if its value has not been parsed yet."""

    def add(self, value: object) -> None:
        self.items.append((self.keys.pop(), value) if self.keys else value)

    def value(self) -> object:
        """Return a tuple for a tuple, a list for a list, and a list of pairs for a map."""
        return tuple(self.items) if self.opening == "{" else self.items


def parse(text: str) -> object:
    """Parse a single term. Return None if the text contains none. Raises Malformed.

    Strings become str, atoms Atom, tuples tuple, and lists list. Maps and keyword lists become
    lists of pairs. Numbers remain strings.
    """
    terms = read_terms(text, _TOKEN, _REST)
    if len(terms) > 1:
        raise Malformed("more than one term")
    return terms[0] if terms else None


def read_terms(text: str, tokens: re.Pattern[str], blanks: re.Pattern[str]) -> list[object]:
    """Parse all top-level terms. `tokens` must use `_TOKEN`'s group names. Raises Malformed."""
    outer = _Container("")
    stack = [outer]
    position = count = counted_to = 0
    line = 1

    def located(value: str) -> str:
        nonlocal line, counted_to
        if len(stack) > _LOCATED_DEPTH:
            return value
        line += text.count("\n", counted_to, position)
        counted_to = position
        result = LocatedString(value)
        result.line = line
        return result

    while match := tokens.match(text, position):
        position = match.end()
        count += 1
        if count > TOKENS_MAX:
            raise Malformed(f"too big: more than {TOKENS_MAX:,} tokens")
        kind, token = match.lastgroup, match[match.lastgroup or 0]
        top = stack[-1]
        if kind == "open":
            if len(stack) > DEPTH_MAX:
                raise Malformed(f"{_line_label(text, position)}: nested deeper than {DEPTH_MAX}")
            stack.append(_Container(token))
        elif kind == "close":
            if len(stack) == 1 or _CLOSES[top.opening] != token or top.keys:
                raise Malformed(f"{_line_label(text, position)}: {token} is unexpected")
            stack.pop()
            stack[-1].add(top.value())
        elif kind == "key":
            if top.keys:
                raise Malformed(f"{_line_label(text, position)}: a key without a value")
            top.keys.append(located(_unquote(token[:-1])))
        elif kind == "arrow":
            if top.keys or not top.items:
                raise Malformed(f"{_line_label(text, position)}: => without a key")
            top.keys.append(top.items.pop())
        elif kind == "conflict":
            raise Malformed(f"{_line_label(text, position)}: an unresolved merge conflict")
        elif kind == "atom":
            top.add(Atom(_unquote(token.removeprefix(":"))))
        else:
            top.add(located(_unquote(token)))
    rest = blanks.match(text, position)
    position = rest.end() if rest else position
    if position < len(text):
        seen = text[position : position + _SHOWN].partition("\n")[0]
        what = "unterminated string" if seen.startswith('"') else "not a term"
        raise Malformed(f"{_line_label(text, position)}: {what}: {seen}")
    if len(stack) > 1 or outer.keys:
        raise Malformed(f"{_line_label(text, position)}: unexpected end of file")
    return outer.items


def _unquote(token: str) -> str:
    if not token.startswith('"'):
        return token
    return _ESCAPE.sub(lambda match: match[1], token[1:-1]) if "\\" in token else token[1:-1]


def _line_label(text: str, position: int) -> str:
    return f"line {text.count(chr(10), 0, position) + 1}"
