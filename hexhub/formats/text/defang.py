"""Defangs URLs in user-chosen text, so that email and chat clients do not turn them into links."""

from __future__ import annotations

import re

_URL = re.compile(r"[a-z0-9+.-]{1,64}+://\S+|(?<![^\s\"])[\w-]+(?:\.[\w-]+)+/\S*", re.IGNORECASE)


def defang(text: str) -> str:
    """Rewrite `http://example.org` as `http[:]//example[.]org`. Callers limit the length."""
    return _URL.sub(lambda url: url[0].replace("://", "[:]//").replace(".", "[.]"), text)
