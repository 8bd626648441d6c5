"""The checksums of the hosted objects, for a member that has no space for cached ones."""

from __future__ import annotations

import asyncio

from cluster import Change, Store
from hexhub.derived import table_scans
from hexhub.domain.core import objects


class HostedObjects:
    """Scans the releases on demand, and again only after one has changed."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._checksums: set[bytes] = set()
        self._changes = 0
        self._scanned_at = -1
        self._scanning = asyncio.Lock()
        store.subscribe(self._changed)

    def _changed(self, change: Change) -> None:
        if change.keys is None or any(objects.is_hosted(table) for table, _ in change.keys):
            self._changes += 1

    async def read(self) -> set[bytes]:
        """Return the checksums. The caller must not change the set."""
        self._store.notify_subscribers()
        async with self._scanning:
            if (changes := self._changes) != self._scanned_at:
                self._checksums = await table_scans.read_in_thread(
                    self._store, objects.hosted_checksums
                )
                self._scanned_at = changes
        return self._checksums
