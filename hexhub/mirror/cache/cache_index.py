"""Index of the mirror cache: each file's storage object and time of last use.

An object is stored before its row is written. Rows are written in batches shortly afterwards.
Until then, and while the cluster rejects writes, this node serves them from memory.

An index sees only its upstream's rows, and its callers see paths instead of row keys. A lookup
also omits a file whose admission this node does not accept, so it is fetched again like a new one.
An unrequested file is omitted while the mirror hides such files, and after the upstream removed it.

The rows are in the table `kept`. A write names the copy that it replaces. If another node replaced
that copy first, the later download wins.
"""

from __future__ import annotations

import asyncio
import heapq
from collections.abc import AsyncGenerator, Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import islice, takewhile
from typing import TYPE_CHECKING

import structlog
from cachetools import LRUCache
from msgspec import structs

from cluster import Change, ClusterError, DiskFull, using_disk_reserve
from hexhub.clock import Clock
from hexhub.derived.applied_memo import AppliedMemo
from hexhub.domain.operations import cached_files
from hexhub.domain.operations.cached_files import RowChange
from hexhub.formats.repository.resource_path import entry_path
from hexhub.schema import PUBLIC, CachedFile, CachedFileUse

if TYPE_CHECKING:
    from cluster import Store, View

FLUSH_AFTER_S = 0.05
FLUSH_EVERY_S = 0.25
"""The pause between the transactions of a burst of misses."""
RETRY_DELAY_S = 5.0
ATTEMPTS_MAX = 720
"""Retry limit of one flush task. The next write starts a new task."""
WAITING_MAX = 20_000
BATCH_MAX = 500
FLAG_BYTES_MAX = 64 * 1024
"""Flags and contradicted versions per batch. No other part of a row grows with a package."""
BATCH_ROWS = 200
USE_EVERY = timedelta(hours=1)


class CacheIndex:
    def __init__(
        self,
        store: Store,
        clock: Clock,
        upstream: str = PUBLIC,
        accepts: Callable[[CachedFile], bool] = lambda row: True,
        is_offline: Callable[[], bool] = lambda: False,
        *,
        hides_unrequested: Callable[[], bool] = lambda: False,
        on_change: Callable[[str], None] = lambda key: None,
    ) -> None:
        self.hides_unrequested = hides_unrequested
        self.is_offline = is_offline
        self.accepts = accepts
        self._clock = clock
        self._store = store
        self.upstream = upstream
        self._waiting: dict[str, RowChange] = {}
        """Changes to write to the tables."""
        self._arriving: dict[str, tuple[CachedFile, asyncio.Event]] = {}
        """Rows whose bytes are verified and in memory, but not in storage yet."""
        self._uses: dict[str, CachedFileUse] = {}
        self._noted: LRUCache[str, datetime] = LRUCache(WAITING_MAX)
        self._writing = asyncio.Lock()
        self._flushing: asyncio.Task[None] | None = None
        self.removed: set[str] = set()
        """Paths of cached tarballs that the upstream removed. Filled by `add_marks`."""
        self.failing: set[str] = set()
        """Paths whose rows record a signature failure. Also filled by `add_marks`."""
        self.on_change = on_change
        """Called with the key of each file that is added, replaced or removed."""
        self.watchers: list[Callable[[str | None], None]] = []
        """Each receives the path of a file that may have changed, or None for all files."""
        self.use_watchers: list[Callable[[str], None]] = []
        """Each receives the path of a file whose recorded use may have changed."""
        self.changes = 0
        """Incremented when any file may have changed."""
        self._stored = AppliedMemo(store, self._read)
        self._unsubscribe = store.subscribe(self._changed)

    @property
    def store(self) -> Store:
        """The store that holds the index."""
        return self._store

    @property
    def backlog(self) -> int:
        """The number of rows that await their transaction."""
        return len(self._waiting)

    @property
    def has_pending_evictions(self) -> bool:
        """Whether the table still lists a file that this node has dropped."""
        return any(each.row is None for each in self._waiting.values())

    @property
    def unstored_bytes(self) -> int:
        """The size of the files that are served from memory until they are stored."""
        return sum(row.size for row, _ in self._arriving.values())

    def key(self, path: str) -> str:
        """Return the key that identifies a file among those of all upstreams."""
        return cached_files.row_key(self.upstream, path)

    def path_of(self, key: str) -> str | None:
        """Return the path in a key; None if it belongs to another upstream."""
        upstream, path = cached_files.split_key(key)
        return path if upstream == self.upstream else None

    def invalidate(self, path: str) -> None:
        """Invalidate the responses and other values derived from a file."""
        self.on_change(self.key(path))
        if path.startswith("tarballs/"):  # `tarballs/NAME` stands for all of a package's
            self.on_change(self.key(path.partition("-")[0]))
        self._notify_watchers(path)

    def _notify_watchers(self, path: str) -> None:
        """Enough for a step toward the table that leaves the visible row as it is."""
        self.changes += 1
        for watcher in self.watchers:
            watcher(path)

    def add_marks(self, rows: Iterable[CachedFile]) -> None:
        """Note the removed and the failing paths. `CacheTotals` passes every row after a start."""
        for row in rows:
            if row.removed_at is not None:
                self.removed.add(row.path)
            if _is_failing(row):
                self.failing.add(row.path)

    def _note_use(self, key: str) -> None:
        if (path := self.path_of(key)) is not None:
            for watcher in self.use_watchers:
                watcher(path)

    def _changed(self, change: Change) -> None:
        if change.keys is None:
            self.removed.clear()
            self.failing.clear()
            self.changes += 1
            for watcher in self.watchers:
                watcher(None)
            return
        keys = {key[0] for record, key in change.keys if record is CachedFile}
        used = {key[0] for record, key in change.keys if record is CachedFileUse}
        for key in used:
            self._note_use(key)
        if used and self.hides_unrequested():  # a use can reveal a file that was read ahead
            with self._store.view() as view:
                rows = (view.get(CachedFile, key) for key in used)
                keys.update(row.path for row in rows if row and row.read_ahead_at is not None)
        paths = [path for key in keys if (path := self.path_of(key)) is not None]
        for path in paths:
            # A pending row hides the table's. `_written` invalidates it if the two then differ.
            is_hidden = path in self._waiting and self.key(path) not in used
            (self._notify_watchers if is_hidden else self.invalidate)(path)
        if not paths:
            return
        with self._store.view() as view:
            for path in paths:
                row = view.get(CachedFile, self.key(path))
                marked = row is not None and row.removed_at is not None
                (self.removed.add if marked else self.removed.discard)(path)
                is_failing = row is not None and _is_failing(row)
                (self.failing.add if is_failing else self.failing.discard)(path)

    def get(self, path: str) -> CachedFile | None:
        """Return the row of a file that this node may use, including rows not yet written."""
        row = self.get_any(path)
        return row if row is not None and self.is_usable(row) else None

    def is_usable(self, row: CachedFile) -> bool:
        """Whether this node may serve a file."""
        may_be_unsafe = row.read_ahead_at is not None and (
            row.removed_at or self.hides_unrequested()
        )
        return self.accepts(row) and not (may_be_unsafe and self.is_unrequested(row))

    def is_unrequested(self, row: CachedFile) -> bool:
        """Whether only read-ahead or the complete mirror has fetched a file."""
        return row.read_ahead_at is not None and self.recorded_use(row.path) is None

    def is_incidental(self, row: CachedFile | None) -> bool:
        """Whether the hub has a file only as part of a complete mirror, so it needs no warning."""
        return bool(row and (row.is_fill or row.is_transferred) and not self.recorded_use(row.path))

    def get_any(self, path: str) -> CachedFile | None:
        """Like `get`, however the file was admitted."""
        if path in self._arriving:
            return self._arriving[path][0]
        if path in self._waiting:
            return self._waiting[path].row
        return self._stored.get(path)

    def _read(self, view: View, path: str) -> CachedFile | None:
        row = view.get(CachedFile, self.key(path))
        return row and cached_files.with_path(row, path)

    def all(self) -> Iterator[CachedFile]:
        """Every row, by path, including files that were served and are still being stored."""
        with self._store.view() as view:
            return iter(list(self.scan(view)))

    def scan(self, view: View, after: str = "", prefix: str = "") -> Iterator[CachedFile]:
        """Lazily yield the rows whose path follows `after` and extends `prefix`.

        Unwritten changes are included.
        """
        after = max(after, prefix)
        waiting = {
            path: each.row for path, each in self._waiting.items() if path.startswith(prefix)
        } | {path: row for path, (row, _) in self._arriving.items() if path.startswith(prefix)}
        stored = takewhile(
            lambda row: row.path.startswith(prefix), cached_files.scan(view, self.upstream, after)
        )
        if not waiting:
            return stored
        return heapq.merge(
            (row for row in stored if row.path not in waiting),
            (row for path, row in sorted(waiting.items()) if row is not None and path > after),
            key=lambda row: row.path,
        )

    async def batches(
        self, prefix: str = "", size: int = BATCH_ROWS, *, after: str = ""
    ) -> AsyncGenerator[list[CachedFile]]:
        """Yield the rows whose path extends `prefix`, without blocking the event loop."""
        while True:
            with self._store.view() as view:
                rows = list(islice(self.scan(view, after, prefix), size))
            if not rows:
                return
            after = rows[-1].path
            yield rows
            await asyncio.sleep(0)

    def tarballs(self, name: str) -> dict[str, CachedFile]:
        """Return the tarballs of a package that this node may use, by version."""
        return {key: row for key, row in self.all_tarballs(name).items() if self.is_usable(row)}

    def all_tarballs(self, name: str) -> dict[str, CachedFile]:
        """Like `tarballs`, however they were admitted."""
        prefix = f"tarballs/{name}-"
        with self._store.view() as view:
            rows = self.scan(view, prefix=prefix)
            return {row.path.removeprefix(prefix).removesuffix(".tar"): row for row in rows}

    def last_used(self, row: CachedFile) -> datetime:
        """When a file was last used or downloaded, to the hour."""
        return max(self.recorded_use(row.path) or row.fetched_at, row.fetched_at)

    def recorded_use(self, path: str) -> datetime | None:
        """When a client last requested a file from any node, to the hour."""
        use: CachedFileUse | None = self._uses.get(self.key(path))
        if use is None:
            with self._store.view() as view:
                use = view.get(CachedFileUse, self.key(path))
        return use.used_at if use else None

    def uses_among(self, view: View, rows: Sequence[CachedFile]) -> dict[str, datetime]:
        """Return `recorded_use` by path for consecutive rows, with one range read."""
        if not rows:
            return {}
        first, last = self.key(rows[0].path), self.key(rows[-1].path)
        stored = [view.get(CachedFileUse, first)]
        if last != first:
            later = view.scan(CachedFileUse, after=(first,))
            within = takewhile(lambda use: use.path <= last, later)
            stored += within
        if self._uses:
            stored += (self._uses.get(self.key(row.path)) for row in rows)
        start = len(first) - len(rows[0].path)
        return {use.path[start:]: use.used_at for use in stored if use}

    def put(self, row: CachedFile, replaces: CachedFile | None = None) -> None:
        """Add a file whose bytes are in storage, unless a newer one arrived since `replaces`."""
        if is_visible := self.is_storing(row):
            self._arriving.pop(row.path)[1].set()
        current = self.get_any(row.path)
        if replaces is None and current is not None and not self.is_usable(current):
            replaces = current
        checksum = replaces.checksum if replaces else None
        if not cached_files.is_outdated(row, current, checksum):
            self._write(row.path, RowChange(row, checksum), is_visible=is_visible)
        elif is_visible:
            self.invalidate(row.path)

    def begin_store(self, row: CachedFile) -> None:
        """Serve a file from memory until `put` reports that it is stored."""
        self._release_waiters(row.path)
        self._arriving[row.path] = (row, asyncio.Event())

    def is_storing(self, row: CachedFile) -> bool:
        """Whether this exact row is still being stored, rather than dropped or replaced."""
        arriving = self._arriving.get(row.path)
        return arriving is not None and arriving[0] is row

    async def wait_until_stored(self, path: str) -> None:
        """Wait until the bytes of a path are in storage, if they are being written."""
        if path in self._arriving:
            await self._arriving[path][1].wait()

    async def wait_until_all_stored(self) -> None:
        """Wait for the writes of the files that are served from memory now."""
        for path in list(self._arriving):
            await self.wait_until_stored(path)

    def _release_waiters(self, path: str) -> None:
        self.invalidate(path)
        if path in self._arriving:
            self._arriving.pop(path)[1].set()

    def end_store(self, row: CachedFile) -> None:
        """Stop serving a row from memory after its storage write failed."""
        if self.is_storing(row):
            self._release_waiters(row.path)

    def drop(self, path: str) -> None:
        """Remove a file from the index. Garbage collection deletes its object."""
        self._release_waiters(path)
        old = self.get_any(path)
        self._write(path, RowChange(None, old.checksum if old else None))

    def drop_unrequested(self, row: CachedFile) -> None:
        """Like `drop`, unless a node records a request before the transaction commits."""
        if self.is_unrequested(row):
            self._release_waiters(row.path)
            self._write(row.path, RowChange(None, row.checksum, if_unrequested=True))

    def record_request(self, path: str) -> None:
        """Turn a file that was read ahead, and its package's entry, into ordinary cached files."""
        folder, _, file = path.partition("/")
        entry = [entry_path(file.partition("-")[0])] if folder == "tarballs" else []
        for row in filter(None, map(self.get, (path, *entry))):
            if self.is_unrequested(row):
                self._put_use(row.path, self._clock.now())
                self._start_flush()  # other nodes must not omit or delete the file

    def retain(self, path: str) -> None:
        """Treat an unrequested file like one from a complete mirror's export."""
        if (row := self.get_any(path)) is not None and self.is_unrequested(row):
            self.put(structs.replace(row, read_ahead_at=None, is_fill=False, is_transferred=True))

    def record_use(self, path: str, now: datetime) -> None:
        """Record the use of a file, at most once an hour."""
        noted = self._noted.get(path)
        if noted is None or now - noted >= USE_EVERY:
            self._put_use(path, now)

    def _put_use(self, path: str, now: datetime) -> None:
        self._noted[path] = now
        key = self.key(path)
        self._uses[key] = CachedFileUse(path=key, used_at=now)
        self._note_use(key)

    def _write(self, path: str, change: RowChange, *, is_visible: bool = False) -> None:
        """`is_visible` means that lookups already return the new row."""
        (self._notify_watchers if is_visible else self.invalidate)(path)
        if len(self._waiting) >= WAITING_MAX:
            # Bound memory during a long write outage. A dropped file is fetched again.
            oldest = next(iter(self._waiting))
            del self._waiting[oldest]
            self.invalidate(oldest)
        if (unwritten := self._waiting.pop(path, None)) is not None:
            change = replace(change, replaces=unwritten.replaces)  # the table still has that copy
        self._waiting[path] = change
        self._start_flush()

    def _start_flush(self) -> None:
        if self._flushing is None or self._flushing.done():
            self._flushing = asyncio.get_running_loop().create_task(self._flush_soon())

    def _writable_uses(self) -> Iterator[CachedFileUse]:
        """The table ignores the use of a file without a row, so a use waits for its row."""
        for key, use in self._uses.items():
            path = self.path_of(key)
            if path not in self._arriving and path not in self._waiting:
                yield use

    def _has_pending(self) -> bool:
        return bool(self._waiting) or next(self._writable_uses(), None) is not None

    async def _flush_soon(self) -> None:
        failures, delay_s = 0, FLUSH_AFTER_S
        while self._has_pending() and failures < ATTEMPTS_MAX:
            if len(self._waiting) < BATCH_MAX:
                await self._clock.sleep(delay_s)
            delay_s = FLUSH_EVERY_S
            if not await self._write_batch():
                failures += 1
                await self._clock.sleep(RETRY_DELAY_S)

    async def flush(self) -> bool:
        """Write the row of every file served so far. Returns False on a cluster error."""
        await self.wait_until_all_stored()
        return await self._write_pending()

    async def commit(self, paths: Iterable[str]) -> None:
        """Write the pending rows and first requests of these stored files. Raises ClusterError."""
        for path in paths:
            while path in self._waiting:
                async with self._writing:
                    if path in self._waiting:
                        await self._write_rows(self._next_batch())
            use, row = self._uses.get(self.key(path)), self.get_any(path)
            if use is not None and row is not None and row.read_ahead_at is not None:
                await self._store.transact(cached_files.record_uses, [use])

    async def commit_pending(self) -> None:
        """Write the pending rows, without waiting for later downloads. Raises ClusterError."""
        await self.commit(tuple(self._waiting))

    async def _write_pending(self) -> bool:
        """Write pending rows. On a cluster error, keep them pending and return False."""
        while self._has_pending():  # also picks up rows added during a write
            if not await self._write_batch():
                return False
        return True

    async def _write_batch(self) -> bool:
        async with self._writing:  # concurrent flushes would commit the same rows twice
            return await self._try_write_batch()

    async def _try_write_batch(self) -> bool:
        try:
            try:
                await self._write_rows(self._next_batch())
            except DiskFull:
                if await self._write_evictions():
                    return True
                raise
            if uses := list(islice(self._writable_uses(), BATCH_MAX)):
                await self._store.transact(cached_files.record_uses, uses)
            for use in uses:
                if self._uses.get(use.path) is use:
                    del self._uses[use.path]
                    self._note_use(use.path)  # the table may have ignored it
        except ClusterError as error:
            # Times of use only order evictions. The last member to stop can never write its own.
            log = structlog.get_logger()
            (log.warning if self._waiting else log.info)(
                "cache index write failed; will retry", error=str(error)
            )
            return False
        return True

    def _next_batch(self) -> dict[str, RowChange]:
        batch, size = {}, 0
        for path, change in islice(self._waiting.items(), BATCH_MAX):
            batch[path] = change
            if (row := change.row) is not None:
                size += len(row.flags or b"") + len(row.retained.entry if row.retained else b"")
                size += sum(map(len, row.contradicted))
            if size > FLAG_BYTES_MAX:
                break
        return batch

    async def _write_evictions(self) -> bool:
        """Write only evictions, so that garbage collection can free a full disk."""
        evictions = (each for each in self._waiting.items() if each[1].row is None)
        with using_disk_reserve():
            await self._write_rows(batch := dict(islice(evictions, BATCH_MAX)))
        return bool(batch)

    async def _write_rows(self, batch: dict[str, RowChange]) -> None:
        if batch:
            await self._store.transact(cached_files.write, self.upstream, batch)
            self._store.notify_subscribers()  # while these rows are still pending
        for path, change in batch.items():
            self._written(path, change.row)

    def _written(self, path: str, row: CachedFile | None) -> None:
        latest = self._waiting.get(path)
        if latest is None:
            return
        if latest.row is row:
            del self._waiting[path]
            if self.get_any(path) != row:  # the table had a newer row
                self.invalidate(path)
        elif row is not None:
            self._waiting[path] = replace(latest, replaces=row.checksum)

    async def flush_uses(self) -> None:
        """Write pending times of use, unless a running flush will include them."""
        if self._uses and (self._flushing is None or self._flushing.done()):
            await self._write_pending()

    async def close(self) -> None:
        """Cancel the background flush and write the pending rows."""
        self._unsubscribe()
        self._stored.close()
        if self._flushing is not None:
            self._flushing.cancel()
            await asyncio.gather(self._flushing, return_exceptions=True)
        await self._write_pending()


def _is_failing(row: CachedFile) -> bool:
    return bool(row.signature_failed_at or row.failure_reported_at)
