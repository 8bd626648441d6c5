"""Chooses the `Retry-After` of a 503, so that clients retry only during short outages.

Erlang's HTTP client, used by mix and rebar3, retries on a value below 100 s, before OTP 28.4
indefinitely. It receives no header instead of a higher value, and prints the message. Clients
therefore wait for an election, and report a longer outage instead of hanging. After 20 s of
failures, the value becomes 120 s. OTP 28.4 and later would wait for any value.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final

RETRY_WINDOW: Final = timedelta(seconds=20)
"""How long an outage may last before clients should stop retrying."""
OVER_AFTER: Final = timedelta(seconds=30)
"""An outage is over once no request has encountered it for this long."""
AUTO_RETRY_MAX_S: Final = 99
NO_AUTO_RETRY_S: Final = 120


class RetryAfter:
    """Tracks the duration of each kind of outage, as observed by requests."""

    def __init__(self) -> None:
        self._met: dict[str, tuple[datetime, datetime]] = {}

    def seconds(self, kind: str, short: int, now: datetime) -> int:
        """Return the `Retry-After` value. `short` applies at the start of an outage."""
        since, last = self._met.get(kind, (now, now))
        if now - last > OVER_AFTER:
            since = now
        self._met[kind] = since, now
        return NO_AUTO_RETRY_S if now - since > RETRY_WINDOW else short
