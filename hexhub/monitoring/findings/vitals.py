"""The figures that each member shares for the cluster page and the service state."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime

import msgspec

from cluster import Node
from hexhub.clock import Clock
from hexhub.health.service_state import Readiness

RATE_PERIOD_S = 10.0


class Vitals(msgspec.Struct, frozen=True, kw_only=True):
    """The field names are part of the wire format."""

    started_at: datetime
    disk_free: int
    requests_per_s: float | None
    is_drained: bool
    readiness: Readiness | None = None
    """Since 0.10.0."""
    uncopied_files: int | None = 0
    """As in `Backlog`. Since 0.11.0."""


class VitalsMeter:
    def __init__(self, node: Node, clock: Clock) -> None:
        self._node = node
        self._clock = clock
        self._started_at = clock.now()
        self._sample: tuple[float, int] | None = None
        self._rate: float | None = None
        self.readiness: Readiness | None = None
        self.count_requests: Callable[[], int] = int
        """Counts this node's requests, without health checks. The server sets it."""
        self.count_uncopied: Callable[[], int | None] = int

    def read(self) -> Vitals:
        """Return this node's figures. The rate covers the time between the last two samples."""
        now, last = self._clock.monotonic(), self._sample
        if last is None or now - last[0] >= RATE_PERIOD_S:
            self._sample = now, self.count_requests()
            self._rate = (self._sample[1] - last[1]) / (now - last[0]) if last else None
        return Vitals(
            started_at=self._started_at,
            disk_free=self._node.status().disk_free,
            requests_per_s=self._rate,
            is_drained=self._node.drained,
            readiness=self.readiness,
            uncopied_files=self.count_uncopied(),
        )
