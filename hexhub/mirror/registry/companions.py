"""Revalidates a build's packages with advisories together, when a client requests the first one.

The lists cannot confirm such a package. A client without a lock file discovers its dependencies
level by level, and would wait for one upstream round trip on each. Read-ahead does not cover
this, because it fetches only missing files.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime, timedelta
from itertools import islice

from hexhub.errors import HubError
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.registry.verified_files import VerifiedFiles

SAME_BUILD = timedelta(seconds=10)
COMPANIONS_MAX = 32
REMEMBERED_MAX = 500


class Companions:
    def __init__(
        self, index: CacheIndex, cache: FileCache, files: VerifiedFiles, names: PrivateNames
    ) -> None:
        self._index = index
        self._cache = cache
        self._files = files
        self._names = names
        self._requested_at: dict[str, datetime] = {}

    def record(self, entry: wire.RegistryPackage | None) -> None:
        """Note that a client received an entry."""
        if entry is not None and entry.advisories:
            self._requested_at.pop(entry.name, None)
            self._requested_at[entry.name] = self._cache.now()
            if len(self._requested_at) > REMEMBERED_MAX:
                del self._requested_at[next(iter(self._requested_at))]

    def revalidate_with(self, name: str) -> None:
        """If a package has expired, also revalidate those that were last requested with it."""
        if (at := self._requested_at.get(name)) is None or not self._has_expired(name):
            return
        gaps = sorted((abs(each - at), other) for other, each in self._requested_at.items())
        for gap, other in islice(gaps, COMPANIONS_MAX):
            if gap <= SAME_BUILD:
                del self._requested_at[other]  # until a client requests it again
                with suppress(HubError):
                    self._names.require_public(other)
                    if self._has_expired(other):
                        self._cache.revalidate_soon(entry_path(other), self._files.package)

    def _has_expired(self, name: str) -> bool:
        row, fresh = self._index.get(entry_path(name)), self._files.package.fresh
        assert fresh is not None
        return row is not None and self._cache.freshness.age(row) >= fresh
