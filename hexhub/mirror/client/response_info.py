"""The properties of an upstream response that outlast it: its route, and the headers to relay."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import TypeAlias

from yarl import URL

Headers: TypeAlias = tuple[tuple[str, str], ...]

RELAY_HEADER = "X-HexHub-Relay"
"""Marks the registry files of a hub's transparent mirror, since 0.9.0."""
HUB_HEADER = "X-HexHub-Registry"
"""Marks the registry resources that a hub has signed itself, since 0.6.0."""
FAILURE_HEADER = "X-HexHub-Signature-Failure"
"""Marks a file that a hub can no longer update, so that the checks of its branches stop passing."""
HEADERS_MAX = 8
HEADER_BYTES_MAX = 3072
"""By default, nginx accepts 4 KiB for all headers of a response."""
FRESHNESS = "freshness"
_NAME = re.compile(r"[a-z0-9_-]+")


@dataclass(frozen=True, slots=True)
class ResponseInfo:
    headers: Headers = ()
    over_tls: bool = False
    """Whether HTTPS authenticated the upstream as the sender. Never true for a hub's own file."""
    reports_failure: bool = False


def describe(url: URL, redirects: Iterable[URL], headers: Mapping[str, str]) -> ResponseInfo:
    """Describe the final response to a request for `url`."""
    origin = ("https", url.host, url.port)
    is_direct = all((each.scheme, each.host, each.port) == origin for each in (url, *redirects))
    return ResponseInfo(
        _select_headers(headers), is_direct and HUB_HEADER not in headers, FAILURE_HEADER in headers
    )


def _select_headers(headers: Mapping[str, str]) -> Headers:
    """The released name of hex.pm's freshness header is unknown, so a pattern selects it."""
    found = [
        (name, value)
        for given, value in headers.items()
        if (name := given.lower()).startswith("x-hex-") or FRESHNESS in name
        # A message is addressed to the hub and its credential, not to the hub's clients.
        if name != "x-hex-message" and _NAME.fullmatch(name)
        if value.isascii() and value.isprintable()
    ]
    selected, room = list[tuple[str, str]](), HEADER_BYTES_MAX
    for name, value in sorted(found, key=lambda each: FRESHNESS not in each[0]):
        if len(selected) < HEADERS_MAX and len(name) + len(value) <= room:
            selected.append((name, value))
            room -= len(name) + len(value)
    return tuple(selected)
