"""Matches the requests that the response cache can serve, and derives their cache variant.

Unknown headers are ignored, so any load balancer works. Every header that a cacheable handler reads
must be in CAPTURED_HEADERS or BYPASS_HEADERS; a test records the reads and checks this.
"""

from __future__ import annotations

import hashlib
import re
from typing import NamedTuple

from hexhub.http.link_previews import is_preview_bot

HEAD_SIZE_MAX = 8000
HEADERS_MAX = 64
"""Both limits are below aiohttp's, so the cache never accepts a request that aiohttp rejects."""
REQUEST_ID_LENGTHS = range(20, 201)

_REQUEST_LINE = r"((?:GET|HEAD) /[!-~]*) HTTP/1\.1"
_IGNORED = r"[\t -~\x80-\xff]*"
_TEXT = r"([ -~]*)"
CAPTURED_HEADERS = {
    # Values that change from request to request.
    "x-forwarded-for": _TEXT,
    "x-request-id": _TEXT,
    "if-none-match": _TEXT,
    "traceparent": _TEXT,
    # The arguments of `profile`.
    "host": _TEXT,
    "user-agent": _TEXT,
    "authorization": _TEXT,
    "accept": _TEXT,
    "accept-encoding": _TEXT,
    "cookie": _TEXT,
    "origin": _TEXT,
    # Harmless once, and with these values.
    "content-type": r"()[ -~]*",
    "content-length": r"() ?0",
    "connection": r"() ?(?i:keep-alive)",
}
"""The pattern of each header's value, in the order of the groups of a match."""
BYPASS_HEADERS = (
    # They affect message framing.
    *("transfer-encoding", "upgrade", "expect", "proxy-connection", "sec-websocket-key1"),
    # They affect the response.
    *("range", "if-range", "if-modified-since"),
    # aiohttp rejects duplicates of these.
    *("content-location", "content-range", "etag", "max-forwards", "server"),
)
PROFILE_START = 5
"""Index of `host` in `match.groups()`, which starts with the method and target."""

_DEFAULT_ACCEPTS = frozenset({b"", b"*/*"})
_THEME = re.compile(r"(?:^|;) ?theme=(light|dark)(?:;|$)")


def _name(header: str) -> str:
    # A leading character class lets the engine skip an alternative without entering it.
    return f"[{header[0]}{header[0].upper()}](?i:{header[1:]}):"


def _request_pattern() -> re.Pattern[bytes]:
    """A complete request without a body. A line matches in one way only, so the time is linear."""
    captured = "|".join(
        f"{_name(header)}(?({group})(?!)){value}"  # the conditional rejects a duplicate
        for group, (header, value) in enumerate(CAPTURED_HEADERS.items(), start=2)
    )
    known = "|".join(map(_name, (*CAPTURED_HEADERS, *BYPASS_HEADERS)))
    other = rf"(?!{known})[-0-9A-Za-z_.]+:{_IGNORED}"
    return re.compile(
        rf"{_REQUEST_LINE}\r\n(?:(?:{captured}|{other})\r\n){{0,{HEADERS_MAX}}}\r\n".encode()
    )


match_request = _request_pattern().fullmatch


def layout_of(request: bytes) -> tuple[re.Pattern[bytes], tuple[int, ...]]:
    """Specialize `match_request` to the header names and order of a request that it matched.

    Without alternatives the pattern is three times as fast. `match.group(*groups)` equals the
    general pattern's `match.groups()`.
    """
    names = [line.partition(b":")[0].decode() for line in request.split(b"\r\n")[1:-2]]
    lines = "".join(
        rf"{re.escape(name)}:{CAPTURED_HEADERS.get(name.lower(), _IGNORED)}\r\n" for name in names
    )
    captured = [name for name in map(str.lower, names) if name in CAPTURED_HEADERS]
    pattern = re.compile(rf"{_REQUEST_LINE}\r\n{lines}\r\n|(?!)()".encode())
    absent = pattern.groups  # the last group never matches
    groups = (captured.index(name) + 2 if name in captured else absent for name in CAPTURED_HEADERS)
    return pattern, (1, *groups)


class Profile(NamedTuple):
    """The part of a request that a client repeats."""

    variant: bytes
    """Requests for one target get the same response if their variants are equal."""
    conditional_variant: bytes
    """The variant under which a 304 is cached."""
    credential: bytes
    """The SHA-256 of `Authorization`; empty without that header."""


def profile(values: tuple[bytes | None, ...], docs_host: bytes | None) -> Profile:
    """Derive a request's cache variant and credential from the match groups at PROFILE_START."""
    host, agent, authorization, accept, encoding, cookie, origin, *_ = values
    accept = (accept or b"").strip()
    flags = (
        host is None,
        (host or b"").strip().lower() == docs_host,
        agent is None,
        is_preview_bot(agent or b""),
        authorization is None,
        b"gzip" in (encoding or b""),
        origin is None,
    )
    variant = b"%b %b %b" % (
        bytes(flags),
        theme(cookie.decode()).encode() if cookie else b"",
        b"" if accept in _DEFAULT_ACCEPTS else accept,
    )
    credential = b"" if authorization is None else hashlib.sha256(authorization.strip()).digest()
    return Profile(variant, b"304" + variant, credential)


def theme(cookies: str) -> str:
    """The color theme in a `Cookie` header: the only cookie that may change a cached response."""
    found = _THEME.search(cookies.strip())
    return found[1] if found else ""


def is_sampled(traceparent: bytes) -> bool:
    """Whether the caller is recording this trace (W3C Trace Context, the `sampled` flag)."""
    return traceparent.rstrip()[-1:] in b"13579bdf"
