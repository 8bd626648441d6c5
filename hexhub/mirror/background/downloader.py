"""Downloads one missing file at a time, within the limits of read-ahead or of the complete mirror."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Protocol

from hexhub.domain.operations.cached_files import last_request
from hexhub.mirror.background.allowance import REQUEST_COST
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import CachePolicy
from hexhub.mirror.cache.quota import Quota
from hexhub.mirror.client.time_limits import Preempted
from hexhub.mirror.registry.private_names import PrivateNames


class Limits(Protocol):
    """See `Allowance` for the meaning of each member."""

    quota: Quota

    def connection(self) -> AbstractAsyncContextManager[None]:
        """Hold a connection."""

    async def permits(self, policy: CachePolicy) -> bool:
        """Whether a download may start now."""

    def spend(self, size: int) -> None:
        """Subtract bytes from the budget."""


class Postponed(Exception):
    """This node may not download now."""


class BudgetedDownloader:
    def __init__(
        self, index: CacheIndex, cache: FileCache, names: PrivateNames, allowance: Limits
    ) -> None:
        self._index = index
        self._cache = cache
        self._names = names
        self._allowance = allowance

    @asynccontextmanager
    async def connection(self, name: str, policy: CachePolicy) -> AsyncIterator[None]:
        """Hold a connection for one request about a package, if any. Raises Postponed, NotFound."""
        async with self._allowance.connection():
            if not await self._allowance.permits(policy):
                raise Postponed
            if name:
                self._names.require_public(name)
            yield

    async def download(
        self,
        name: str,
        path: str,
        policy: CachePolicy,
        is_wanted: Callable[[], Awaitable[bool]] | None = None,
    ) -> bool:
        """Cache a package's missing file, and return whether this call downloaded it.

        Raises Postponed, and the errors of `FileCache.get`.
        """
        if self._index.get(path) is not None:
            return False
        try:
            async with self.connection(name, policy):
                if is_wanted and not await is_wanted():  # a busy link can delay this for minutes
                    raise Postponed
                self._names.require_public(name)  # again, after that wait
                if self._index.get(path) is not None:
                    return False
                if not self._cache.running.is_fetching(path):
                    await self._fetch(path, policy)
                    return True
            await self._cache.read_ahead(path, policy)  # the running fetch has its own connection
        except Preempted:
            raise Postponed from None
        return False

    async def replace(self, path: str, policy: CachePolicy) -> None:
        """Like `download`, for a file of no package, whose cached copy may be outdated."""
        old = self._index.get(path)
        if old and (requested_at := last_request(old, self._index.recorded_use(path))):
            self._index.record_use(path, requested_at)  # the new download is no request
        try:
            async with self.connection("", policy):
                await self._fetch(path, policy)
        except Preempted:
            raise Postponed from None

    async def _fetch(self, path: str, policy: CachePolicy) -> None:
        allowance = self._allowance
        allowance.spend(REQUEST_COST)
        try:
            size = (await self._cache.read_ahead(path, policy)).size
        except Preempted as error:
            allowance.spend(error.received)
            raise
        allowance.spend(max(0, size - REQUEST_COST))
        allowance.quota.used += size if policy.is_archive else 0
