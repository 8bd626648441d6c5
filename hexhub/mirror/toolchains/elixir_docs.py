"""Finds the versions of Elixir's own documentation.

Elixir's applications have docs archives like packages, but no registry entries. Their versions
therefore come from the list of Elixir builds.
"""

from __future__ import annotations

import re

from cachetools import LRUCache

from hexhub.errors import HubError
from hexhub.formats.packages.version import sort_key
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import CacheResult
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.mirror.toolchains import builds

LIST_PATH = f"builds/elixir/{builds.LIST}"
_NUMBER = "(?:0|[1-9][0-9]{0,3})"
_STABLE_BUILD = re.compile(rf"^v({_NUMBER}\.{_NUMBER}\.{_NUMBER})(?:-otp-|\s)", re.MULTILINE)

_versions_by_checksum: LRUCache[bytes, tuple[str, ...]] = LRUCache(4)


class ElixirDocs:
    def __init__(self, index: CacheIndex, cache: FileCache, files: VerifiedFiles) -> None:
        self._index = index
        self._cache = cache
        self._files = files

    async def fetch_list(self) -> CacheResult:
        """Cache the list of Elixir builds. Raises NotFound and the cache's errors."""
        return await self._cache.get(LIST_PATH, builds.LISTS)

    async def listed_versions(self) -> tuple[str, ...]:
        """Return the stable versions in the cached list, newest first, without a request."""
        if (row := self._index.get(LIST_PATH)) is None:
            return ()
        if row.checksum not in _versions_by_checksum:
            try:
                body = await self._files.read(row)
            except HubError:
                return ()
            _versions_by_checksum[row.checksum] = await self._files.on_thread(lambda: _parse(body))
        return _versions_by_checksum[row.checksum]


def _parse(body: bytes) -> tuple[str, ...]:
    versions = set(_STABLE_BUILD.findall(body.decode("ascii", "replace")))
    return tuple(sorted(versions, key=sort_key, reverse=True))
