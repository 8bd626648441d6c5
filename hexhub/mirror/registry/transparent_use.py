"""Records whether mix fetches an upstream's own registry, from which no rule can omit a release."""

from __future__ import annotations

from contextlib import suppress
from datetime import date, timedelta
from typing import TYPE_CHECKING

import msgspec

from cluster import ClusterError
from hexhub.clock import Clock
from hexhub.domain.core import settings
from hexhub.schema import Setting

if TYPE_CHECKING:
    from cluster import Store, Transaction, View

RECENT = timedelta(days=7)


class TransparentUse:
    def __init__(self, store: Store, clock: Clock, upstream: str) -> None:
        self._store = store
        self._clock = clock
        self._upstream = upstream
        self._seen_on = date.min

    def record(self) -> None:
        """Note a request on this node."""
        self._seen_on = self._clock.now().date()

    @property
    def is_recent(self) -> bool:
        """Whether any member received such a request in the last week."""
        return self._clock.now().date() - max(self._seen_on, self._saved_on()) <= RECENT

    async def save(self) -> None:
        """Share this node's observation, with at most one write a day."""
        if self._seen_on > self._saved_on() and self.is_recent:
            with suppress(ClusterError):  # the next call retries
                await self._store.transact(_put, self._upstream, self._seen_on)

    def _saved_on(self) -> date:
        with self._store.view() as view:
            return _read(view).get(self._upstream, date.min)


def _read(view: View) -> dict[str, date]:
    stored = settings.get(view, settings.TRANSPARENT_USE)
    return msgspec.json.decode(stored, type=dict[str, date]) if stored else {}


def _put(tx: Transaction, upstream: str, day: date) -> None:
    days = {name: each for name, each in _read(tx).items() if day - each <= RECENT}
    days[upstream] = max(day, days.get(upstream, day))
    tx.put(Setting(name=settings.TRANSPARENT_USE, value=msgspec.json.encode(days)))
