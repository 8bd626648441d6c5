"""Lists a mirror's cached files for pages, reports and commands. It requests and changes nothing."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from datetime import datetime

from cluster import View
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.schema import CachedFile


class Inventory:
    def __init__(self, index: CacheIndex) -> None:
        self._index = index

    def get(self, path: str) -> CachedFile | None:
        """Return the file at a path, even if this node does not accept its admission."""
        return self._index.get_any(path)

    def entry(self, name: str) -> CachedFile | None:
        """Return a package's registry entry."""
        return self._index.get(f"packages/{name}")

    def tarball(self, name: str, version: str) -> CachedFile | None:
        """Return a release's tarball."""
        return self._index.get(f"tarballs/{name}-{version}.tar")

    def tarballs(self, name: str) -> dict[str, CachedFile]:
        """Return a package's tarballs by version."""
        return self._index.tarballs(name)

    def docs_versions(self, name: str) -> set[str]:
        """Return the versions of a package whose docs archive is cached."""
        prefix = f"docs/{name}-"
        with self._index.store.view() as view:
            rows = self._index.scan(view, prefix=prefix)
            return {row.path.removeprefix(prefix).removesuffix(".tar.gz") for row in rows}

    def scan(self, view: View, after: str = "", prefix: str = "") -> Iterator[CachedFile]:
        """Lazily yield the files below `prefix` whose path follows `after`, for one page of a list."""
        return self._index.scan(view, after, prefix)

    def batches(self, prefix: str = "") -> AsyncIterator[list[CachedFile]]:
        """Yield the files below a prefix, without blocking the event loop."""
        return self._index.batches(prefix)

    def last_used(self, row: CachedFile) -> datetime:
        """Return when a file was last used or downloaded, to the hour."""
        return self._index.last_used(row)

    def key(self, path: str) -> str:
        """Return the key that identifies a file among those of all upstreams."""
        return self._index.key(path)

    @property
    def removed_count(self) -> int:
        """The number of tarballs whose releases the upstream has removed."""
        return len(self._index.removed)

    async def wait_until_stored(self, path: str) -> None:
        """Wait until a file that is served from memory is also in the storage."""
        await self._index.wait_until_stored(path)
