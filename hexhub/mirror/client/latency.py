"""Detects an upstream that responds slowly or not at all."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta

SLOW_REQUESTS = 3
"""How many consecutive slow requests mark the upstream as slow."""
SLOW_FOR = timedelta(minutes=2)
"""How long that holds without a further slow request."""


class Latency:
    """A request counts as slow when it reaches the threshold, so a hanging one counts too."""

    def __init__(self, now: Callable[[], datetime]) -> None:
        self._now = now
        self._slow_requests = 0
        self._last_slow = now()
        self.needs_probe = False
        """Whether a list was slow. Only another request shows whether other files are slow too."""

    @property
    def slow(self) -> bool:
        """Whether the latest requests were slow. One timely response clears this."""
        return self._slow_requests >= SLOW_REQUESTS and self._now() - self._last_slow < SLOW_FOR

    @contextmanager
    def measure(self, threshold_s: float, *, is_list: bool = False) -> Iterator[Callable[[], None]]:
        """Time a request. Call the yielded function when the upstream has responded."""
        late = False

        def overdue() -> None:
            nonlocal late
            late = True
            self._slow_requests += 1
            self._last_slow = self._now()
            self.needs_probe = self.needs_probe or is_list

        def responded() -> None:
            timer.cancel()
            if not late:
                self._slow_requests = 0

        timer = asyncio.get_running_loop().call_later(threshold_s, overdue)
        try:
            yield responded
        finally:
            timer.cancel()
