"""Downloads one missing file at a time, when an `Allowance` permits it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from hexhub.mirror.background.allowance import REQUEST_COST, Allowance
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import CachePolicy
from hexhub.mirror.client.time_limits import Preempted
from hexhub.mirror.registry.private_names import PrivateNames


class Postponed(Exception):
    """This node may not download now."""


class BudgetedDownloader:
    def __init__(
        self, index: CacheIndex, cache: FileCache, names: PrivateNames, allowance: Allowance
    ) -> None:
        self._index = index
        self._cache = cache
        self._names = names
        self._allowance = allowance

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
            async with self._allowance.connection():
                if not await self._allowance.permits(policy):
                    raise Postponed
                if is_wanted and not await is_wanted():  # a busy link can delay this for minutes
                    raise Postponed
                self._names.require_public(name)
                if self._index.get(path) is not None:
                    return False
                if not self._cache.running.is_fetching(path):
                    await self._fetch(path, policy)
                    return True
            await self._cache.read_ahead(path, policy)  # the running fetch has its own connection
        except Preempted:
            raise Postponed from None
        return False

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
