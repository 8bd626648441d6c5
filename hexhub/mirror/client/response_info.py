"""The headers of an upstream response that outlast it."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TypeAlias

from hexhub.formats.repository import key_chain

Headers: TypeAlias = tuple[tuple[str, str], ...]

RELAY_HEADER = "X-HexHub-Relay"
"""Marks the registry files of a hub's transparent mirror, since 0.9.0."""
HUB_HEADER = "X-HexHub-Registry"
"""Marks the registry resources that a hub has signed itself, since 0.6.0."""
FAILURE_HEADER = "X-HexHub-Signature-Failure"
"""Marks a file that a hub can no longer update, so that the checks of its branches stop passing."""
_RELAYABLE = re.compile(r"[\t -~]+")


@dataclass(frozen=True, slots=True)
class ResponseInfo:
    freshness: str | None = None
    """The unverified freshness header."""
    reports_failure: bool = False


def describe(headers: Mapping[str, str]) -> ResponseInfo:
    """Describe a response."""
    freshness = headers.get(key_chain.HEADER, "")
    is_relayable = _RELAYABLE.fullmatch(freshness)
    return ResponseInfo(freshness if is_relayable else None, FAILURE_HEADER in headers)
