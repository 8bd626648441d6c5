"""Decides whether this node may download a file that no client has requested."""

from __future__ import annotations

import math
from contextlib import AbstractAsyncContextManager
from datetime import datetime, timedelta

from cluster import Store
from hexhub.clock import Clock
from hexhub.domain.core.cluster_version import SCHEMA_OF_RELEASE
from hexhub.mirror.cache.policies import CachePolicy
from hexhub.mirror.cache.quota import READ_AHEAD_SHARE, Quota
from hexhub.mirror.client.hub_detection import HubDetection
from hexhub.mirror.client.upstream import Upstream
from hexhub.runtime.single_flight import SingleFlight
from hexhub.schema import PUBLIC
from hexhub.storage import Storage
from hexhub.storage.backends import is_caching_paused

BUDGET_PERIOD_S = 60.0
REQUEST_COST = 64 * 1024
"""The least that a request costs, so that the budget also limits their number."""
DEGRADED_AFTER = timedelta(days=1)
MEASUREMENT_S = 1.0


class Allowance:
    def __init__(
        self,
        upstream: Upstream,
        detection: HubDetection,
        store: Store,
        storage: Storage,
        clock: Clock,
        quota: Quota,
    ) -> None:
        self.quota = quota
        self._upstream = upstream
        self._detection = detection
        self._store = store
        self._storage = storage
        self._monotonic = clock.monotonic
        self._spent, self._spent_at = 0.0, clock.monotonic()
        self._is_volume_full, self._measured_at = False, -math.inf
        self._measuring = SingleFlight[None]()
        self._now = clock.now
        self._suspension: tuple[datetime, str] | None = None

    @property
    def is_enabled(self) -> bool:
        """A vendor may meter downloads, and an upstream hub would record them."""
        return (
            self._upstream.settings.read_ahead > 0
            and self._upstream.name == PUBLIC
            and not self._detection.is_hub_or_relay
            and self._store.schema_number >= SCHEMA_OF_RELEASE["0.9.0"]
        )

    @property
    def is_available(self) -> bool:
        """Whether a download may start now, if the volume has room."""
        self.spend(0)
        has_budget = self._spent < self._upstream.settings.read_ahead
        return has_budget and self.is_enabled and not self._upstream.background_obstacle()

    def connection(self) -> AbstractAsyncContextManager[None]:
        """Wait for a connection that no client needs, and hold it."""
        return self._upstream.spare_connection()

    async def permits(self, policy: CachePolicy) -> bool:
        """Whether the download of this kind of file may start now."""
        if await self.is_volume_full() or not self.is_available:
            return False
        return self.fits_quota or policy.ignores_quota or not policy.is_archive

    def spend(self, size: int) -> None:
        """Subtract bytes from the budget, which refills continuously."""
        now, budget = self._monotonic(), self._upstream.settings.read_ahead
        refilled = budget * (now - self._spent_at) / BUDGET_PERIOD_S
        self._spent, self._spent_at = max(0.0, self._spent - refilled) + size, now

    @property
    def fits_quota(self) -> bool:
        """Whether the quota leaves room for another tarball."""
        return self.quota.is_below(READ_AHEAD_SHARE)

    @property
    def needs_room(self) -> bool:
        """Whether to evict for read-ahead. In an outage, no evicted file could be replaced."""
        may_evict = self.quota.is_exceeded or not self._upstream.background_obstacle()
        return self.is_enabled and not self.fits_quota and may_evict

    async def describe_suspension(self) -> str | None:
        """Return why read-ahead caches no new releases now, although it is enabled."""
        if not self.is_enabled:
            return None
        if await self.is_volume_full():
            return "the volume is full; free some space"
        if not self.fits_quota and math.isfinite(self.quota.used):
            return "the files in use fill the cache's quota; raise it, or evict files"
        return self._upstream.background_obstacle()

    async def track_suspension(self) -> None:
        """Note whether read-ahead is suspended. An offline or paused mirror is intentional."""
        reason = None if self._upstream.settings.offline else await self.describe_suspension()
        since = self._suspension[0] if self._suspension else self._now()
        self._suspension = (since, reason) if reason else None

    @property
    def lasting_suspension(self) -> tuple[datetime, str] | None:
        """The start and the current reason of a suspension that has lasted a day on this node."""
        found = self._suspension
        return found if found and self._now() - found[0] >= DEGRADED_AFTER else None

    async def is_volume_full(self, max_age_s: float = MEASUREMENT_S) -> bool:
        """Whether caching is paused. A burst of downloads shares one measurement."""
        if self._monotonic() - self._measured_at >= max_age_s:
            await self._measuring.run(None, self._measure)
        return self._is_volume_full

    async def _measure(self) -> None:
        self._is_volume_full = await is_caching_paused(self._storage)
        self._measured_at = self._monotonic()
