"""Carries each member's opaque report in some of its pings. Consensus never reads a report."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from cluster.consensus.messages import Message

REPORT_BYTES_MAX: Final = 64 << 10
REPEAT_SECONDS: Final = 5.0
"""A ping can be dropped, as when a replica's connection is congested."""


class Reports:
    """A report is stored with the local time at which its member set it."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._own: tuple[bytes, float] | None = None
        self._sent: dict[str, tuple[tuple[bytes, float], float]] = {}
        self._received: dict[str, tuple[bytes, float]] = {}

    def set(self, content: bytes) -> None:
        """Replace this member's report, from any thread. Raises ValueError if it is too large."""
        if len(content) > REPORT_BYTES_MAX:
            raise ValueError(f"a report of {len(content)} bytes, more than {REPORT_BYTES_MAX}")
        self._own = content, self._clock()

    def get(self, member: str) -> tuple[bytes, float] | None:
        """Return a member's report and its age in seconds, from any thread."""
        found = self._received.get(member)
        return found and (found[0], self._clock() - found[1])

    def attach(self, member: str, ping: Message, now: float) -> None:
        """Add the report to a ping, unless the member has recently received it."""
        own, sent = self._own, self._sent.get(member)
        if own is not None and (not sent or sent[0] is not own or now - sent[1] > REPEAT_SECONDS):
            self._sent[member] = own, now
            ping["report"] = own[0], now - own[1]

    def receive(self, member: str, ping: Message) -> None:
        """Store the report of a ping, if it has one."""
        if (report := ping.get("report")) and len(report[0]) <= REPORT_BYTES_MAX:
            self._received[member] = report[0], self._clock() - report[1]

    def reset(self, member: str) -> None:
        """Start again with a member, whose new connection may lead to a new process."""
        self._sent.pop(member, None)
        self._received.pop(member, None)
