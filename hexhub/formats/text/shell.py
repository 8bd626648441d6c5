"""Quotes arguments for shell commands that users copy and paste."""

from __future__ import annotations

import re
import shlex


def quote_argument(text: str) -> str:
    """Quote text as one shell argument. Control characters are escaped, as in `\\x1b`."""
    if text.isprintable():
        return shlex.quote(text)
    quoted = re.sub(r"(['\\])", r"\\\1", text)
    return "$'" + "".join(char if char.isprintable() else _escaped(char) for char in quoted) + "'"


def _escaped(char: str) -> str:
    return "".join(f"\\x{byte:02x}" for byte in char.encode())
