"""Quotes untrusted text for error messages: truncated, on one line, as valid UTF-8."""

from __future__ import annotations

import json

SHOWN_MAX = 100


def quoted(text: str) -> str:
    """Double-quote `text`, escaping control characters and truncating it at SHOWN_MAX."""
    shown = text if len(text) <= SHOWN_MAX else text[:SHOWN_MAX] + "…"
    return json.dumps(shown, ensure_ascii=False).encode("utf-8", "replace").decode("utf-8")
