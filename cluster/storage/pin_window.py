"""Retains the rows of recent log indexes, so that members can compare them."""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from typing import Final

import lmdb

from cluster.storage import state_machine
from cluster.storage.environment import (
    CheckInterrupted,
    Environment,
    Pin,
)
from cluster.storage.rows import RowWriter

PINS_PER_WINDOW: Final = 128
WINDOWS_MAX: Final = 3
"""Together, these limits leave a quarter of LMDB's reader slots for views."""


class Window:
    """Pins the rows at each recent log index, while members agree on the index to compare."""

    def __init__(self, env: Environment) -> None:
        self.env = env
        self._pins: deque[tuple[int, Pin]] = deque()
        self._selected: int | None = None
        self.newest = -1
        """The index of the newest entry that was applied while this window was open."""

    def record(self) -> None:
        """Pin the current rows. Never raises, because it runs on the tick thread."""
        with self.env.pin_lock, suppress(CheckInterrupted, OSError, lmdb.Error):
            if self._selected is not None and self.newest >= self._selected:
                return
            pin = self.env.pin()
            self._pins.append((-1, pin))
            self.newest = state_machine.applied(RowWriter(pin.txn, self.env))[0]
            self._pins[-1] = (self.newest, pin)
            if len(self._pins) > PINS_PER_WINDOW:
                self.env.unpin(self._pins.popleft()[1])

    def select(self, index: int) -> None:
        """Stop pinning once `index` is applied, so that its pin is retained."""
        self._selected = index

    def find(self, index: int) -> Pin | None:
        """The pin of the rows at exactly this index, if there is one."""
        with self.env.pin_lock:
            return next((pin for at, pin in self._pins if at == index), None)

    def close(self) -> None:
        """Release all pins."""
        with self.env.pin_lock:
            self._selected = self.newest
            while self._pins:
                self.env.unpin(self._pins.pop()[1])
