"""The explanation that an upstream sends with a refusal, in `x-hex-message`.

It is untrusted text about the hub's own credential, so only operators see it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

import structlog
from cachetools import TTLCache

from hexhub.clock import Clock
from hexhub.formats.text.control_characters import without_controls

STATUSES = (401, 402, 403, 404)
"""Another hub explains a revoked key in a 404."""
LENGTH_MAX = 300
LOGGED_MAX = 10
LOG_INTERVAL_S = 600.0
REDACTED = "[redacted]"
_TOKEN = re.compile(r"[0-9A-Za-z_+=]{32,}")


def extract(status: int, headers: Mapping[str, str], key: str | None) -> str:
    """Return a refusal's message as one bounded line, without anything that resembles a key."""
    if status not in STATUSES:
        return ""
    text = headers.get("x-hex-message", "").rsplit(";level=", 1)[0]
    if parts := (key or "").split():
        text = text.replace(parts[-1], REDACTED)  # The key may follow a scheme, such as Bearer.
    # aiohttp decodes invalid bytes to surrogates, which no log or response can encode.
    text = without_controls(text.encode(errors="replace").decode())
    text = _TOKEN.sub(REDACTED, text).strip('" ')
    return text if len(text) <= LENGTH_MAX else f"{text[: LENGTH_MAX - 1]}…"


def describe(status: int, message: str) -> str:
    """Describe a response for an operator."""
    return f'status {status}, "{message}"' if message else f"status {status}"


class RefusalLog:
    """Logs each distinct message once per interval, and at most `LOGGED_MAX` of them."""

    def __init__(self, upstream: str, clock: Clock) -> None:
        self._upstream = upstream
        self._logged: TTLCache[str, None] = TTLCache(LOGGED_MAX, LOG_INTERVAL_S, clock.monotonic)

    def record(self, status: int, headers: Mapping[str, str], key: str | None) -> str:
        """Log and return the message of a refusal. Other responses have none."""
        message = extract(status, headers, key)
        if message and message not in self._logged and len(self._logged) < LOGGED_MAX:
            self._logged[message] = None
            structlog.get_logger().warning(
                "upstream refused a request", upstream=self._upstream, status=status, reason=message
            )
        return message
