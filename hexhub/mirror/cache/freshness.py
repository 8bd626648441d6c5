"""Records when the upstream last confirmed each file to this node, and with which headers."""

from __future__ import annotations

from datetime import datetime, timedelta
from pathlib import Path

import msgspec
from cachetools import LRUCache

from hexhub.clock import Clock
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.local_records import (
    HeaderRecords,
    ReceivedHeaders,
    ValidationTimes,
)
from hexhub.mirror.client.upstream import Upstream
from hexhub.schema import CachedFile

ETAGS_MAX = 20_000


class Freshness:
    def __init__(self, upstream: Upstream, index: CacheIndex, clock: Clock, folder: Path) -> None:
        self._index = index
        self._now = clock.now
        name, url = upstream.name, upstream.settings.urls["repo"]
        self.validations = ValidationTimes(folder / f"{name}.validations", url, clock.now)
        self.headers = HeaderRecords(folder / f"{name}.headers", url, clock.now)
        self._etags: LRUCache[str, tuple[bytes, str | None]] = LRUCache(ETAGS_MAX)
        """Checksum and latest ETag of files whose ETag changed although their content did not."""

    def checked_at(self, row: CachedFile) -> datetime:
        """Return when a file was last validated upstream, as known to this node."""
        validation = self.validations.get(row)
        times = (row.fetched_at, row.confirmed_at, validation.at if validation else None)
        return max(time for time in times if time is not None)

    def validated_at(self, row: CachedFile) -> datetime:
        """Return when the upstream last confirmed a file, to this hub or to the exporting one."""
        return max(self.checked_at(row), row.validated_at or row.fetched_at)

    def age(self, row: CachedFile) -> timedelta:
        """Return the time since a file was last validated upstream."""
        return max(timedelta(), self._now() - self.checked_at(row))

    def record_headers(self, row: CachedFile, new: ReceivedHeaders | None) -> None:
        """Store headers, unless they belong to other content or this node has later ones."""
        if new is None or not new.fields or new.checksum != row.checksum:
            return
        old, now = self.headers.get(row), self._now()
        if old is not None and new.at < old.at <= now:
            return
        self.headers.put(row.path, msgspec.structs.replace(new, at=min(new.at, now)))
        if new.fields != (old.fields if old else ()):
            self._index.on_change(self._index.key(headers_path(row.path)))

    def etag(self, row: CachedFile) -> str | None:
        """Return the ETag for a conditional request."""
        checksum, etag = self._etags.get(row.path, (None, None))
        return etag if checksum == row.checksum else row.etag

    def record_etag(self, row: CachedFile, etag: str | None) -> None:
        """Remember a new ETag for unchanged content, which is not worth a replicated write."""
        self._etags[row.path] = (row.checksum, etag)

    async def save(self, *, if_due: bool = False) -> None:
        """Save the validation times and the headers for the next start."""
        for records in (self.validations, self.headers):
            if records.is_save_due or not if_due:
                await records.save()


def headers_path(path: str) -> str:
    """Name the response cache's counter for a file's headers, on which re-signed files do not depend."""
    return f"headers/{path}"
