"""Decides whether a background download has room, on the volume and within the quota.

The fill stops first and read-ahead next, so that the files that clients request are cached longest.
"""

from __future__ import annotations

import math
from typing import Literal

from hexhub.clock import Clock
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.quota import HEADROOM_SHARE, READ_AHEAD_SHARE, Quota
from hexhub.runtime.single_flight import SingleFlight
from hexhub.storage import Storage
from hexhub.storage.backends import cache_room, fetches_on_demand
from hexhub.storage.disk.disk_reserve import UNLIMITED, CacheRoom

MEASUREMENT_S = 1.0
"""A burst of downloads shares one measurement."""
REFUSAL_S = 60.0
"""How long a refused write counts as a full volume. Not every volume can be measured."""


class Space:
    def __init__(self, storage: Storage, index: CacheIndex, quota: Quota, clock: Clock) -> None:
        self.quota = quota
        self._storage = storage
        self._index = index
        self._monotonic = clock.monotonic
        self._room, self._measured_at = UNLIMITED, -math.inf
        self._measuring = SingleFlight[None]()
        self._refused_at = -math.inf

    def lack(self, *, is_fill: bool, counts_for_quota: bool) -> Literal["volume", "quota"] | None:
        """Return the limit that a download would exceed, as of the last `measure`."""
        is_refusing = self._monotonic() - self._refused_at < REFUSAL_S
        if is_refusing or self._room.free <= is_fill * self._room.headroom:
            return "volume"
        share = HEADROOM_SHARE if is_fill else READ_AHEAD_SHARE
        return "quota" if (is_fill or counts_for_quota) and not self.quota.is_below(share) else None

    @property
    def left_for_fill(self) -> float:
        """The bytes that the fill may still store; infinite without a limit."""
        in_quota = self.quota.limit * HEADROOM_SHARE - self.quota.used if self.quota.limit else None
        has_copy = not fetches_on_demand(self._storage)
        on_volume = self._room.free - self._room.headroom if has_copy else math.inf
        return max(0, on_volume if in_quota is None else min(on_volume, in_quota))

    def record_download(self, size: int, *, counts_for_quota: bool) -> None:
        """Subtract a file until the next measurement. A second of the fill can exceed the headroom."""
        self._room = CacheRoom(self._room.free - size, self._room.headroom)
        self.quota.used += size * counts_for_quota

    def record_refusal(self) -> None:
        """Note that storage had no room for a file."""
        self._refused_at = self._monotonic()

    async def measure(self, max_age_s: float = MEASUREMENT_S) -> None:
        """Update the volume's free space."""
        if self._monotonic() - self._measured_at >= max_age_s:
            await self._measuring.run(None, self._measure)

    async def _measure(self) -> None:
        free, headroom = await cache_room(self._storage)
        self._room = CacheRoom(free - self._index.unstored_bytes, headroom)
        self._measured_at = self._monotonic()
