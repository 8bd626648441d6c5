"""Lists a mirror's cached files for pages, reports and commands. It requests and changes nothing.

By default, lists omit the files that only read-ahead has fetched.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import datetime

from hexhub.formats.repository.resource_path import entry_path, tarball_path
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
        return self._index.get(entry_path(name))

    def tarball(self, name: str, version: str) -> CachedFile | None:
        """Return a release's tarball."""
        return self._index.get(tarball_path(name, version))

    def tarballs(self, name: str) -> dict[str, CachedFile]:
        """Return a package's tarballs by version."""
        rows = self._index.tarballs(name).items()
        return {version: row for version, row in rows if not self._index.is_unrequested(row)}

    def servable_tarballs(self, name: str) -> dict[str, CachedFile]:
        """Like `tarballs`, with the unrequested ones unless the mirror hides them."""
        return self._index.tarballs(name)

    def docs_versions(self, name: str) -> set[str]:
        """Return the versions of a package whose docs archive is cached."""
        prefix = f"docs/{name}-"
        with self._index.store.view() as view:
            rows = self._index.scan(view, prefix=prefix)
            return {row.path.removeprefix(prefix).removesuffix(".tar.gz") for row in rows}

    def of_package(self, name: str) -> list[CachedFile]:
        """Return a package's files by path, including the unrequested ones."""
        rows = list(filter(None, map(self.get, (entry_path(name), f"api/packages/{name}"))))
        with self._index.store.view() as view:
            for prefix in (f"tarballs/{name}-", f"docs/{name}-", f"api/packages/{name}/"):
                rows += self._index.scan(view, prefix=prefix)
        return sorted(rows, key=lambda row: row.path)

    async def batches(
        self, after: str = "", *, unrequested: bool = False
    ) -> AsyncIterator[list[CachedFile]]:
        """Yield the files whose path follows `after`, for a full listing. A batch may be empty."""
        async for rows in self._index.batches(after=after):
            if unrequested:
                yield rows
                continue
            with self._index.store.view() as view:
                used = self._index.uses_among(view, rows)
            yield [row for row in rows if row.read_ahead_at is None or row.path in used]

    def is_unrequested(self, path: str) -> bool:
        """Whether only read-ahead has fetched a file."""
        row = self._index.get_any(path)
        return row is not None and self._index.is_unrequested(row)

    def is_requested(self, path: str) -> bool:
        """Whether a file is cached for another reason than read-ahead."""
        row = self._index.get_any(path)
        return row is not None and not self._index.is_unrequested(row)

    def last_used(self, row: CachedFile) -> datetime:
        """Return when a file was last used or downloaded, to the hour."""
        return self._index.last_used(row)

    def last_request(self, row: CachedFile) -> datetime | None:
        """Like `last_used`; None for a file that only read-ahead or a complete mirror needs."""
        is_unused = self._index.is_unrequested(row) or self._index.is_incidental(row)
        return None if is_unused else self.last_used(row)

    def key(self, path: str) -> str:
        """Return the key that identifies a file among those of all upstreams."""
        return self._index.key(path)

    def removed(self, package: str | None) -> list[CachedFile]:
        """Return the tarballs whose releases the upstream has removed, of one package or of all."""
        prefix = "" if package is None else f"tarballs/{package}-"
        rows = (self.get(path) for path in sorted(self._index.removed) if path.startswith(prefix))
        return [row for row in rows if row and row.removed_at]

    @property
    def removed_count(self) -> int:
        """The number of tarballs whose releases the upstream has removed."""
        return sum(not self.is_unrequested(path) for path in list(self._index.removed))

    async def wait_until_stored(self, path: str) -> None:
        """Wait until a file that is served from memory is also in the storage."""
        await self._index.wait_until_stored(path)
