"""Records whether clients fetch an upstream's own registry.

No rule can omit a release from it, and its freshness headers must be renewed.
"""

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
RELAYED_FOR = timedelta(days=90)
"""How long after its last use an entry's header is renewed."""


class TransparentUse:
    def __init__(self, store: Store, clock: Clock, upstream: str) -> None:
        self._store = store
        self._clock = clock
        self._by_mix, self._by_others = upstream, f"{upstream} others"
        self._seen_on: dict[str, date] = {}

    def record(self, *, is_mix: bool) -> None:
        """Note a request on this node."""
        self._seen_on[self._by_mix if is_mix else self._by_others] = self._clock.now().date()

    @property
    def is_recent(self) -> bool:
        """Whether any member received such a request from mix in the last week."""
        return self._time_since(self._by_mix) <= RECENT

    @property
    def needs_headers(self) -> bool:
        """Whether any member received such a request within `RELAYED_FOR`."""
        return self._time_since(self._by_mix, self._by_others) <= RELAYED_FOR

    def _time_since(self, *names: str) -> timedelta:
        sources = self._seen_on, self._saved()
        last = max(days.get(name, date.min) for days in sources for name in names)
        return self._clock.now().date() - last

    async def save(self) -> None:
        """Share this node's observations, with at most one write a day for each."""
        saved, today = self._saved(), self._clock.now().date()
        for name, day in list(self._seen_on.items()):
            if day > saved.get(name, date.min) and today - day <= RELAYED_FOR:
                with suppress(ClusterError):  # the next call retries
                    await self._store.transact(_put, name, day)

    def _saved(self) -> dict[str, date]:
        with self._store.view() as view:
            return _read(view)


def _read(view: View) -> dict[str, date]:
    stored = settings.get(view, settings.TRANSPARENT_USE)
    return msgspec.json.decode(stored, type=dict[str, date]) if stored else {}


def _put(tx: Transaction, name: str, day: date) -> None:
    days = {other: each for other, each in _read(tx).items() if day - each <= RELAYED_FOR}
    days[name] = max(day, days.get(name, day))
    tx.put(Setting(name=settings.TRANSPARENT_USE, value=msgspec.json.encode(days)))
