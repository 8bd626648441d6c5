"""Escapes or removes control characters and bidirectional controls in user-supplied text.

XML forbids some control characters, terminals interpret others, and bidirectional controls change
the order in which text is displayed.
"""

from __future__ import annotations

import re

_BIDIRECTIONAL = "\u202a-\u202e\u2066-\u2069"
"""Embeddings, overrides and isolates. Right-to-left scripts remain readable without them."""
_NO_CHARACTERS = "\ufffe\uffff"

_IN_MARKUP = re.compile(f"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f{_NO_CHARACTERS}{_BIDIRECTIONAL}]")
_IN_TERMINAL = re.compile(f"[\x00-\x1f\x7f-\x9f\u2028\u2029{_NO_CHARACTERS}{_BIDIRECTIONAL}]")
_IN_LINES = re.compile(_IN_TERMINAL.pattern.replace("\x00-\x1f", "\x00-\x09\x0b-\x1f"))
_RUNS = re.compile(f"{_IN_TERMINAL.pattern}+")
_IN_JSON = re.compile(_IN_TERMINAL.pattern.replace("\x00-\x1f", ""))


def for_markup(text: str) -> str:
    """Replace control characters with symbols that XML and HTML allow, such as `␛` for ESC.

    Bidirectional controls are removed. Markup characters such as `<` are not escaped.
    """
    return text if text.isprintable() else _IN_MARKUP.sub(_picture, text)


def for_source(text: str) -> str:
    """Like `for_markup`, but show bidirectional controls as `[U+202E]`, for code review."""
    return text if text.isprintable() else _IN_MARKUP.sub(_picture_or_name, text)


def for_terminal(text: str, *, lines: bool = False) -> str:
    r"""Escape control characters for a terminal, as in `\x1b`. `lines` preserves newlines."""
    return text if text.isprintable() else (_IN_LINES if lines else _IN_TERMINAL).sub(_escape, text)


def json_for_terminal(text: str) -> str:
    """Escape the control characters that a JSON encoder leaves unescaped."""
    return text if text.isprintable() else _IN_JSON.sub(lambda m: f"\\u{ord(m[0]):04x}", text)


def without_controls(text: str) -> str:
    """Replace each run of control characters with a space, so that the text is a single line."""
    return text if text.isprintable() else _RUNS.sub(" ", text)


def has_controls(text: str) -> bool:
    """Whether the text contains a control character, line break or bidirectional control."""
    return not text.isprintable() and _IN_TERMINAL.search(text) is not None


def _picture(found: re.Match[str]) -> str:
    code = ord(found[0])
    if code < 0x20:
        return chr(0x2400 + code)
    if _is_bidirectional(code):
        return ""
    return "\u2421" if code == 0x7F else "\ufffd"


def _picture_or_name(found: re.Match[str]) -> str:
    code = ord(found[0])
    return f"[U+{code:04X}]" if _is_bidirectional(code) else _picture(found)


def _is_bidirectional(code: int) -> bool:
    return 0x202A <= code <= 0x202E or 0x2066 <= code <= 0x2069


def _escape(found: re.Match[str]) -> str:
    code = ord(found[0])
    named = {0x09: "\\t", 0x0A: "\\n", 0x0D: "\\r"}.get(code)
    return named or (f"\\x{code:02x}" if code < 0x100 else f"\\u{code:04x}")
