"""Decides whether the fill may download a file. It has no budget, but stops before read-ahead does."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager

from hexhub.mirror.background.allowance import Allowance
from hexhub.mirror.cache.cache_index import BATCH_MAX, CacheIndex
from hexhub.mirror.cache.complete_mode import CompleteMode
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.policies import CachePolicy
from hexhub.mirror.cache.quota import HEADROOM_SHARE
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.registry.list_poller import ListPoller

BACKLOG_MAX = 4 * BATCH_MAX


class FillAllowance:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        poller: ListPoller,
        mode: CompleteMode,
        coordinator: Coordinator,
        read_ahead: Allowance,
    ) -> None:
        self._upstream = upstream
        self._index = index
        self._poller = poller
        self._mode = mode
        self._coordinator = coordinator
        self.is_volume_full = read_ahead.is_volume_full
        self.quota = read_ahead.quota

    async def lack_of_space(self) -> str | None:
        """Return why nothing more may be stored until an operator acts."""
        if await self.is_volume_full():
            return "the volume is full; enlarge it, or turn off the complete mirror"
        if not self.quota.is_below(HEADROOM_SHARE):
            return (
                "the cache has reached 90% of its quota; raise it, or turn off the complete mirror"
            )
        return None

    @property
    def obstacle(self) -> str | None:
        """Why the upstream cannot take the fill's requests."""
        if reason := self._upstream.background_obstacle(may_fill_link=True):
            return reason
        return None if self._poller.is_current else "the upstream's lists are unavailable"

    def connection(self) -> AbstractAsyncContextManager[None]:
        """Wait for one of the fill's connections, and hold it."""
        return self._upstream.spare_connection("fill")

    async def permits(self, policy: CachePolicy) -> bool:
        """Whether a download may start now. Without a quorum, its row could not be written."""
        if not self._mode.is_active or self.obstacle or self._index.backlog >= BACKLOG_MAX:
            return False
        # A member that returns takes over immediately, and both must not download.
        return self._coordinator.is_refresher() and await self.lack_of_space() is None

    def spend(self, size: int) -> None:
        """The number of connections is the only limit."""
