"""Quotes arguments for shell commands that users copy and paste."""

from __future__ import annotations

import re
import shlex


def quote_argument(text: str) -> str:
    """Quote text as one shell argument. Control characters are escaped, as in `\\x1b`."""
    if text.isprintable():
        quoted = shlex.quote(text)
        # zsh replaces an unquoted `=name` with the path of that program.
        return f"'{text}'" if quoted.startswith("=") else quoted
    # History expansion takes an escaped quote for the end of the string.
    quoted = re.sub(r"(['\\])", r"\\\1", text).replace("!", _escaped("!"))
    return "$'" + "".join(char if char.isprintable() else _escaped(char) for char in quoted) + "'"


def format_command(command: str, *arguments: str, options: str = "") -> str:
    """Join a command, its arguments and its options. Only the arguments are quoted."""
    quoted = [quote_argument(argument) for argument in arguments]
    if any(argument.startswith("-") for argument in arguments):
        words = [command, options, "--", *quoted]
    else:
        words = [command, *quoted, options]
    return " ".join(word for word in words if word)


def _escaped(char: str) -> str:
    return "".join(f"\\x{byte:02x}" for byte in char.encode())
