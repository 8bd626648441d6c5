"""Starts the handlers of uncached downloads a few at a time, in the order of their arrival.

Hundreds that start together make each iteration of the event loop last seconds. The load balancer
then marks the node down, and sends its packages to members that must forward them back.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable

STARTS_PER_ITERATION = 2
"""Not a limit on running handlers, so those that wait for a hanging upstream delay no others.

Larger batches save a fifth of a burst's CPU time, but fail more builds when the machine is slow.
"""


class MissQueue:
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._starts = deque[Callable[[], None]]()

    def add(self, start: Callable[[], None]) -> None:
        """Call `start` in a later iteration of the event loop."""
        if not self._starts:
            self._loop.call_soon(self._start_next)
        self._starts.append(start)

    def _start_next(self) -> None:
        for _ in range(min(STARTS_PER_ITERATION, len(self._starts))):
            self._loop.call_soon(self._starts.popleft())
        if self._starts:
            self._loop.call_soon(self._start_next)
