"""Stores the facts and removals of an upstream's releases.

A record applies on this node immediately and is replicated in the background, so no read waits for
a commit or needs a quorum.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import datetime

import msgspec
import structlog
from cachetools import LRUCache

from cluster import Change, ClusterError, View
from hexhub.clock import Clock
from hexhub.domain.operations import stored_facts
from hexhub.domain.operations.stored_facts import Row
from hexhub.domain.rules.known_package import PackageRecords
from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.schema import ReleaseFacts, UpstreamRemoval

CACHED_MAX = 5000
BATCH_MAX = 200
BATCH_BYTES_MAX = 128 * 1024
VERSION_LENGTH_MAX = 200


class FactStore:
    def __init__(self, index: CacheIndex, clock: Clock) -> None:
        self._index = index
        self._store = index.store
        self._timings = clock.timings
        self._pending: dict[str, dict[tuple[type[Row], str], Row]] = {}
        """The records that are not written yet, by package, table and version."""
        self._cached: LRUCache[str, PackageRecords] = LRUCache(CACHED_MAX)
        self._writing = asyncio.Lock()
        self._flushing: asyncio.Task[None] | None = None
        self._unsubscribe = self._store.subscribe(self._changed)

    def get(self, name: str) -> PackageRecords:
        """Return a package's records. The same object is returned until they change."""
        if (found := self._cached.get(name)) is None:
            upstream = self._index.upstream
            with self._store.view() as view:
                stored = stored_records(view, upstream, name)
            facts, removals = dict(stored.facts), dict(stored.removals)
            for row in self._pending.get(name, {}).values():
                if isinstance(row, ReleaseFacts):
                    facts[row.version] = stored_facts.merge(facts.get(row.version), row)
                else:
                    removals[row.version] = stored_facts.merge(removals.get(row.version), row)
            found = self._cached[name] = PackageRecords(upstream, name, facts, removals)
        return found

    def blank(self, name: str, version: str) -> ReleaseFacts:
        """Return a record without evidence."""
        return ReleaseFacts(upstream=self._index.upstream, package=name, version=version)

    def put(self, rows: Iterable[Row]) -> None:
        """Merge records into those of this node, and start to replicate them."""
        names = set()
        for row in rows:
            # No path can name another version, and it may not be a valid key.
            if len(row.version) <= VERSION_LENGTH_MAX and row.version.isprintable():
                pending, key = self._pending.setdefault(row.package, {}), (type(row), row.version)
                pending[key] = stored_facts.merge(pending.get(key), row)
                names.add(row.package)
        for name in names:
            self._invalidate(name)
        if names and (self._flushing is None or self._flushing.done()):
            self._flushing = asyncio.get_running_loop().create_task(self._try_flush())

    def pending_removals(self, name: str) -> tuple[UpstreamRemoval, ...]:
        """Return the removals of a package that other members cannot read from the tables yet."""
        rows = self._pending.get(name, {}).values()
        return tuple(row for row in rows if isinstance(row, UpstreamRemoval))[:BATCH_MAX]

    def _invalidate(self, name: str) -> None:
        self._cached.pop(name, None)
        self._index.invalidate(entry_path(name))

    def _changed(self, change: Change) -> None:
        if change.keys is None:
            self._cached.clear()
            return
        tables, upstream = (ReleaseFacts, UpstreamRemoval), self._index.upstream
        for name in {key[1] for kind, key in change.keys if kind in tables and key[0] == upstream}:
            self._invalidate(name)

    async def _try_flush(self) -> None:
        try:
            await self.flush()
        except ClusterError as error:
            structlog.get_logger().warning(
                "release facts write failed; will retry", error=str(error)
            )

    async def flush(self) -> None:
        """Write the pending records. Raises ClusterError."""
        async with self._writing:
            while batch := list(_batch(self._pending_rows())):
                await self._store.transact(stored_facts.write, batch)
                for row in batch:
                    pending, key = self._pending[row.package], (type(row), row.version)
                    if pending[key] is row:
                        del pending[key]
                    if not pending:
                        del self._pending[row.package]

    def _pending_rows(self) -> Iterator[Row]:
        return (row for rows in self._pending.values() for row in rows.values())

    async def accept_withdrawals(self, name: str, at: datetime) -> None:
        """Forget a package's flags and listings. The next entry is then the only evidence."""
        await self.flush()
        rows = iter([row for row in self.get(name).facts.values() if row.flags or row.listing])
        while batch := list(_batch(rows)):
            await self._store.transact(stored_facts.accept_withdrawals, batch, at)

    async def close(self) -> None:
        """Write the pending records if the cluster still accepts writes."""
        self._unsubscribe()
        if self._flushing is not None:
            self._flushing.cancel()
            await asyncio.gather(self._flushing, return_exceptions=True)
        with suppress(TimeoutError):
            async with asyncio.timeout(self._timings.last_flush_s):
                await self._try_flush()


def stored_records(view: View, upstream: str, name: str) -> PackageRecords:
    """Return a package's committed records."""
    facts = {row.version: row for row in view.scan(ReleaseFacts, upstream, name)}
    removals = {row.version: row for row in view.scan(UpstreamRemoval, upstream, name)}
    return PackageRecords(upstream, name, facts, removals)


def _batch(rows: Iterator[Row]) -> Iterator[Row]:
    size = 0
    for count, row in enumerate(rows, 1):
        yield row
        size += len(msgspec.msgpack.encode(row))
        if count == BATCH_MAX or size > BATCH_BYTES_MAX:
            return
