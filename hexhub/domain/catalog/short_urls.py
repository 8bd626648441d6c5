"""The URL shortener that `mix hex.outdated` uses."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from datetime import datetime, timedelta
from urllib.parse import urlsplit

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.core import validation
from hexhub.domain.core.budget import Budget
from hexhub.errors import Invalid, NotFound
from hexhub.schema import ShortUrl

ALPHABET = "".join(
    char
    for char in "123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
    if char not in "IOl"
)
CODE_LENGTH = 5
URL_LENGTH_MAX = 8_000
TABLE_SIZE_MAX = 16 * 1024 * 1024
"""In bytes. Anonymous callers can add rows, so the oldest ones beyond this size are deleted."""
ROW_OVERHEAD = 200
RENEW_AFTER = timedelta(days=1)
FAMILIES = (".hex.pm", ".hexdocs.pm", ".hexorgs.pm")
ROOTS = ("hexdocs.pm", "staging.hex.pm")


def shorten(
    tx: Transaction, url: object, codes: Sequence[str], own: Sequence[str], now: datetime
) -> ShortUrl:
    """Return a URL's existing short code, or create one. Raises Invalid (field `url`).

    `codes` are random candidates. `own` lists this hub's hosts with their ports.
    """
    validation.check({"url": _problem(url, own)})
    digest = hashlib.sha256(str(url).encode()).hexdigest()
    known = next(tx.find(ShortUrl, "digest", digest), None)
    if known is not None:
        if now - known.created_at > RENEW_AFTER:  # or the returned code could be deleted next
            known = replace(known, created_at=now)
            tx.put(known)
        return known
    code = next((code for code in codes if tx.get(ShortUrl, code) is None), None)
    if code is None:
        raise Invalid({"url": "no code is free, try again"})
    row = ShortUrl(code=code, url=str(url), digest=digest, created_at=now)
    tx.put(row)
    return row


def find(view: View, code: str) -> ShortUrl:
    """Look up a short code. Raises NotFound."""
    row = view.get(ShortUrl, code)
    if row is None:
        raise NotFound
    return row


def excess(view: View) -> list[tuple[datetime, str]]:
    """The creation times and codes of the oldest rows beyond TABLE_SIZE_MAX. Slow."""
    rows = ((row.created_at, row.code, len(row.url)) for row in view.scan(ShortUrl))
    size, found = 0, []
    for created_at, code, length in sorted(rows, reverse=True):
        size += length + ROW_OVERHEAD
        if size > TABLE_SIZE_MAX:
            found.append((created_at, code))
    return found


def delete_excess(tx: Transaction, rows: Sequence[tuple[datetime, str]]) -> int:
    """Delete one batch of `excess`, except renewed rows. Returns how many were processed."""
    taken = 0
    for created_at, code in Budget(tx).take(rows):
        taken += 1
        if (row := tx.get(ShortUrl, code)) is not None and row.created_at == created_at:
            tx.delete(row)
    return taken


def _problem(url: object, own: Sequence[str]) -> str | None:
    if problem := validation.text(url):
        return problem
    text = str(url)
    if len(text) > URL_LENGTH_MAX:
        return f"should be at most {URL_LENGTH_MAX} character(s)"
    if any(ord(char) <= 32 or ord(char) == 127 for char in text) or "\\" in text:
        return "is invalid"
    try:
        text.encode("ascii")
        parts = urlsplit(text)
        host, port = parts.hostname, parts.port
    except ValueError:
        return "is invalid"
    if parts.scheme not in ("http", "https"):
        return "must use http or https scheme"
    if not host:
        return "must include a host"
    if parts.username is not None or parts.password is not None:
        return "is invalid"
    if parts.netloc.lower() in own:
        return None
    hex_host = host == "hex.pm" or (host.endswith(FAMILIES) and host not in ROOTS)
    root = host in ROOTS and parts.path in ("", "/") and not parts.query and not parts.fragment
    if port is None and (hex_host or root):
        return None
    return "domain must match hex.pm, *.hex.pm, *.hexdocs.pm, *.hexorgs.pm or this hub"
