"""Lists a mirror's cached files for pages, reports and commands. It requests and changes nothing.

By default, lists omit the files that only read-ahead has fetched.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from datetime import datetime
from itertools import filterfalse

from cluster import View
from hexhub.formats.repository.resource_path import entry_path, tarball_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.schema import CachedFile


@dataclass(slots=True)
class ReadAheadTotals:
    files: int = 0
    bytes: int = 0
    used_bytes: int = 0


class Inventory:
    def __init__(self, index: CacheIndex) -> None:
        self._index = index

    def get(self, path: str) -> CachedFile | None:
        """Return the file at a path, even if this node does not accept its admission."""
        return self._index.get_any(path)

    def entry(self, name: str) -> CachedFile | None:
        """Return a package's registry entry."""
        return self._index.get(entry_path(name))

    def tarball(self, name: str, version: str) -> CachedFile | None:
        """Return a release's tarball."""
        return self._index.get(tarball_path(name, version))

    def tarballs(self, name: str) -> dict[str, CachedFile]:
        """Return a package's tarballs by version."""
        rows = self._index.tarballs(name).items()
        return {version: row for version, row in rows if not self._index.is_unrequested(row)}

    def docs_versions(self, name: str) -> set[str]:
        """Return the versions of a package whose docs archive is cached."""
        prefix = f"docs/{name}-"
        with self._index.store.view() as view:
            rows = self._index.scan(view, prefix=prefix)
            return {row.path.removeprefix(prefix).removesuffix(".tar.gz") for row in rows}

    def scan(
        self, view: View, after: str = "", prefix: str = "", *, unrequested: bool = False
    ) -> Iterator[CachedFile]:
        """Lazily yield the files below `prefix` whose path follows `after`, for one page of a list."""
        rows = self._index.scan(view, after, prefix)
        return rows if unrequested else filterfalse(self._index.is_unrequested, rows)

    async def batches(
        self, prefix: str = "", *, unrequested: bool = False
    ) -> AsyncIterator[list[CachedFile]]:
        """Yield the files below a prefix, without blocking the event loop."""
        async for rows in self._index.batches(prefix):
            yield rows if unrequested else list(filterfalse(self._index.is_unrequested, rows))

    def is_unrequested(self, path: str) -> bool:
        """Whether only read-ahead has fetched a file."""
        row = self._index.get_any(path)
        return row is not None and self._index.is_unrequested(row)

    def is_requested(self, path: str) -> bool:
        """Whether a file is cached for another reason than read-ahead."""
        row = self._index.get_any(path)
        return row is not None and not self._index.is_unrequested(row)

    async def read_ahead_totals(self) -> ReadAheadTotals:
        """Sum the cached files that were read ahead."""
        totals = ReadAheadTotals()
        async for rows in self._index.batches():
            for row in rows:
                if row.read_ahead_at is not None:
                    totals.files += 1
                    totals.bytes += row.size
                    totals.used_bytes += 0 if self._index.is_unrequested(row) else row.size
        return totals

    def last_used(self, row: CachedFile) -> datetime:
        """Return when a file was last used or downloaded, to the hour."""
        return self._index.last_used(row)

    def key(self, path: str) -> str:
        """Return the key that identifies a file among those of all upstreams."""
        return self._index.key(path)

    @property
    def removed_count(self) -> int:
        """The number of tarballs whose releases the upstream has removed."""
        return sum(not self.is_unrequested(path) for path in list(self._index.removed))

    async def wait_until_stored(self, path: str) -> None:
        """Wait until a file that is served from memory is also in the storage."""
        await self._index.wait_until_stored(path)
