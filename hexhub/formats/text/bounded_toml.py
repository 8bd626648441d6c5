"""Parses untrusted TOML in linear time and memory.

tomllib is quadratic in the number of parts of a dotted key, and spends hundreds of bytes on each
table, so a linear scan rejects such input first.
"""

from __future__ import annotations

import re
import tomllib
from typing import Any

from hexhub.errors import Malformed

KEY_PARTS_MAX = 8
CONTAINERS_MAX = 100_000
TOKENS_MAX = 1_500_000
WORD_LENGTH_MAX = 1_000
STRING_LENGTH_MAX = 20_000

# Closing quotes are optional, so that an unterminated string is scanned only once. A match
# holds the GIL, so repetitions end at STRING_LENGTH_MAX; a string cut off there is rejected.
_TOKEN = re.compile(
    r"(?P<blank>\s++|#[^\n]*+)"
    r'|(?P<string>"""(?:[^"\\]++|\\.|"{1,2}+[^"\\]|"{1,2}+\\.){0,20000}+"{0,5}'
    r"|'{3}(?:[^']++|'{1,2}+[^']){0,20000}+'{0,5}"
    r'|"(?:[^"\\\n]++|\\.){0,20000}+"?'
    r"|'[^'\n]*+'?)"
    r"|(?P<word>[\w-]++)"
    r"|(?P<mark>.)",
    re.DOTALL,
)


def parse(text: str, locate: str) -> tuple[dict[str, Any], dict[str, int]]:
    """Return the document, and the line of each string assigned to the key `locate`.

    Raises Malformed.
    """
    lines = _scan(text, locate)
    try:
        return tomllib.loads(text), lines
    except (ValueError, RecursionError) as error:
        raise Malformed(f"not TOML: {str(error)[:200]}") from None


def _scan(text: str, locate: str) -> dict[str, int]:
    lines: dict[str, int] = {}
    line, dots, containers = 1, 0, 0
    previous = ("", "")
    for count, match in enumerate(_TOKEN.finditer(text), 1):
        if count > TOKENS_MAX:
            raise Malformed(f"too big: more than {TOKENS_MAX:,} tokens")
        kind, token = match.lastgroup, match[0]
        if kind == "mark":
            dots = dots + 1 if token == "." else 0
            containers += token in ".[{"
            if dots >= KEY_PARTS_MAX:
                raise Malformed(f"line {line}: a key has more than {KEY_PARTS_MAX} parts")
            if containers > CONTAINERS_MAX:
                raise Malformed(f"too big: more than {CONTAINERS_MAX:,} tables and arrays")
        elif kind == "word" and len(token) > WORD_LENGTH_MAX:
            raise Malformed(f"line {line}: a key or number is too long")
        elif kind == "string" and len(token) > STRING_LENGTH_MAX:
            raise Malformed(f"line {line}: a string is too long")
        elif kind == "string" and previous == (locate, "="):
            lines.setdefault(token.strip("\"'"), line)
        if kind != "blank":
            previous = (previous[1], token.strip("\"'"))
        line += token.count("\n")
    return lines
