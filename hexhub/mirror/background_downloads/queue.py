"""Downloads every file that no client has requested. Walks, toolchains and the fill only select them.

Downloads wait for a connection in the order of their priority. Read-ahead has a budget. The fill
has none, but only one member runs it.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from enum import IntEnum, auto

from hexhub.clock import Clock
from hexhub.domain.operations.cached_files import last_request
from hexhub.errors import HubError, NotFound, StorageFull, Unavailable
from hexhub.mirror.background_downloads.space import Space
from hexhub.mirror.cache.backoff import Backoff, Retry
from hexhub.mirror.cache.cache_index import BATCH_MAX, CacheIndex
from hexhub.mirror.cache.complete_mode import CompleteMode
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import CachePolicy
from hexhub.mirror.client.hub_detection import HubDetection
from hexhub.mirror.client.time_limits import Preempted
from hexhub.mirror.client.upstream import AccessDenied, Upstream
from hexhub.mirror.registry.list_poller import ListPoller
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.runtime.task_runner import describe
from hexhub.schema import PUBLIC

BUDGET_PERIOD_S = 60.0
REQUEST_COST = 64 * 1024
"""The least that a request costs, so that the budget also limits their number."""
BACKLOG_MAX = 4 * BATCH_MAX
NOT_STORED = "the file could not be stored; check the storage and the log"


class Priority(IntEnum):
    """The first two are read-ahead, and the others the fill."""

    TOOLCHAIN = auto()
    WALK = auto()
    NEW_RELEASE = auto()
    USED = auto()
    NEWEST = auto()
    REST = auto()
    RETRY = auto()

    @property
    def is_fill(self) -> bool:
        """Whether only the complete mirror needs the file."""
        return self > Priority.WALK

    def mark(self, policy: CachePolicy) -> CachePolicy:
        """Return the policy for a download that no client awaits."""
        return replace(policy, is_read_ahead=True, is_fill=self.is_fill)


class Postponed(Exception):
    """This node may not download now. The file is not at fault."""


class RetryLater(Exception):
    """Read-ahead has failed to cache a file, and does not try again before `retry`."""

    def __init__(self, retry: Retry) -> None:
        self.retry = retry


def describe_failure(error: HubError, path: str) -> str:
    """Return why a download failed, without its path."""
    if isinstance(error, NotFound):
        return f"the upstream returned {403 if isinstance(error, AccessDenied) else 404}"
    return describe(error).removeprefix(f"{path}: ")


class DownloadQueue:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        cache: FileCache,
        names: PrivateNames,
        poller: ListPoller,
        mode: CompleteMode,
        detection: HubDetection,
        coordinator: Coordinator,
        space: Space,
        clock: Clock,
    ) -> None:
        self.space = space
        self.backoff = Backoff(clock.now)
        """The fill replicates its failures instead, so that every member can list them."""
        self._upstream = upstream
        self._index = index
        self._cache = cache
        self._names = names
        self._poller = poller
        self._mode = mode
        self._detection = detection
        self._coordinator = coordinator
        self._monotonic = clock.monotonic
        self._spent, self._spent_at = 0.0, clock.monotonic()

    @property
    def has_read_ahead(self) -> bool:
        """A vendor may meter downloads, and an upstream hub would record them."""
        return (
            self._upstream.settings.read_ahead > 0
            and self._upstream.name == PUBLIC
            and not self._detection.is_hub_or_relay
        )

    @property
    def can_read_ahead(self) -> bool:
        """Whether a download of read-ahead may start now, if it has room."""
        self._spend(0)
        has_budget = self._spent < self._upstream.settings.read_ahead
        return has_budget and self.has_read_ahead and not self._upstream.background_obstacle()

    @property
    def fill_obstacle(self) -> str | None:
        """Why the upstream cannot take the fill's requests."""
        if reason := self._upstream.background_obstacle(is_fill=True):
            return reason
        return None if self._poller.is_current else "the upstream's lists are unavailable"

    @property
    def _can_fill(self) -> bool:
        """Without a quorum, no row is written. A member that returns takes over immediately."""
        is_blocked = self.fill_obstacle or self._index.backlog >= BACKLOG_MAX
        return self._mode.is_active and not is_blocked and self._coordinator.is_refresher()

    @asynccontextmanager
    async def connection(
        self, name: str, policy: CachePolicy, priority: Priority
    ) -> AsyncIterator[None]:
        """Hold a connection for one request about a package, if any. Raises Postponed, NotFound."""
        is_fill, counts = priority.is_fill, policy.is_archive and not policy.ignores_quota
        try:
            async with self._upstream.spare_connection(
                "fill" if is_fill else "read-ahead", priority
            ):
                await self.space.measure()
                is_open = self._can_fill if is_fill else self.can_read_ahead
                if not is_open or self.space.lack(is_fill=is_fill, counts_for_quota=counts):
                    raise Postponed
                if name:
                    self._names.require_public(name)
                yield
        except StorageFull:
            self.space.record_refusal()
            raise Postponed from None
        except Preempted as error:
            self._spend(0 if is_fill else error.received)
            raise Postponed from None

    async def download(
        self,
        name: str,
        path: str,
        policy: CachePolicy,
        priority: Priority,
        is_wanted: Callable[[], Awaitable[bool]] | None = None,
        content: object = None,
    ) -> bool:
        """Cache a package's missing file, and return whether this call downloaded it.

        A failure delays only the same `content`. Raises Postponed. A failure of read-ahead raises
        RetryLater, and one of the fill the errors of `FileCache.get`.
        """
        if self._index.get(path) is not None:
            return False
        async with self._attempt(path, content, policy, priority):
            async with self.connection(name, policy, priority):
                if is_wanted and not await is_wanted():  # a busy link can delay this for minutes
                    raise Postponed
                self._names.require_public(name)  # again, after that wait
                if self._index.get(path) is not None:
                    return False
                if not self._cache.running.is_fetching(path):
                    await self._fetch(path, policy, priority)
                    return True
            # The running fetch has its own connection.
            try:
                await self._cache.read_ahead(path, priority.mark(policy))
            except (Preempted, StorageFull):
                raise Postponed from None
        return False

    async def replace(
        self, path: str, policy: CachePolicy, priority: Priority, content: object = None
    ) -> None:
        """Like `download`, for a file of no package, whose cached copy may be outdated."""
        old = self._index.get(path)
        if old and (requested_at := last_request(old, self._index.recorded_use(path))):
            self._index.record_use(path, requested_at)  # the new download is no request
        attempt = self._attempt(path, content, policy, priority)
        async with attempt, self.connection("", policy, priority):
            await self._fetch(path, policy, priority)

    @asynccontextmanager
    async def _attempt(
        self, path: str, content: object, policy: CachePolicy, priority: Priority
    ) -> AsyncIterator[None]:
        if priority.is_fill:
            yield
            return
        if retry := self.backoff.pending(file := (path, content)):
            raise RetryLater(retry)
        try:
            yield
            if policy.is_archive:  # storage can refuse a file after its download
                await self._index.wait_until_stored(path)
                if self._index.get_any(path) is None:
                    raise Unavailable(NOT_STORED)
        except HubError as error:
            reason = describe_failure(error, path)
            raise RetryLater(self.backoff.record_failure(file, reason)) from None
        self.backoff.clear(file)

    async def _fetch(self, path: str, policy: CachePolicy, priority: Priority) -> None:
        self._spend(0 if priority.is_fill else REQUEST_COST)
        size = (await self._cache.read_ahead(path, priority.mark(policy))).size
        self._spend(0 if priority.is_fill else max(0, size - REQUEST_COST))
        self.space.record_download(size, counts_for_quota=policy.is_archive)

    def _spend(self, size: int) -> None:
        """Subtract bytes from the budget, which refills continuously."""
        now, budget = self._monotonic(), self._upstream.settings.read_ahead
        refilled = budget * (now - self._spent_at) / BUDGET_PERIOD_S
        self._spent, self._spent_at = max(0.0, self._spent - refilled) + size, now
