"""Verifies and repairs referenced objects, for `hexhub storage verify` and the background scrub."""

from __future__ import annotations

import asyncio
import random
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from itertools import islice

import structlog

from cluster import Node, Record
from hexhub.derived import table_scans
from hexhub.domain.core import objects
from hexhub.errors import HubError, NotFound, StorageFull, Unavailable
from hexhub.schema import CachedFile, SourceFile
from hexhub.storage import Storage
from hexhub.storage.backends import backend_of, layers_of, replica_cache_of
from hexhub.storage.caches.replica_cache import bulk_reads
from hexhub.storage.damage import Damaged, Problem
from hexhub.storage.disk.disk_reserve import Purpose

SCRUB_INTERVAL_S = 3600
SCRUB_BYTES_PER_S = 4 << 20
SCRUB_OBJECTS_PER_S = 50
DAMAGE_FILE = "damaged-objects"
RECHECK_MAX = 20
REPAIR_MAX = 100
"""Damaged objects per background repair. The hourly scrub handles all of them."""


@dataclass(slots=True)
class Finding:
    """A damaged object. `error` is the reason that its repair failed."""

    object: str
    problem: Problem
    used_by: list[str]
    error: str | None = None


@dataclass(slots=True)
class IntegrityReport:
    """The progress of a verification, and finally its result."""

    total: int = 0
    checked: int = 0
    damaged: list[Finding] = field(default_factory=list)
    repaired: list[Finding] = field(default_factory=list)


class StorageIntegrity:
    """`refetch` downloads a row's object again, and raises NotFound unless it is mirrored.

    The loss of a file that only the complete mirror needs is no damage, unless the hub is offline.
    """

    def __init__(
        self,
        node: Node,
        storage: Storage,
        refetch: Callable[[Record], Awaitable[None]],
        now: Callable[[], datetime],
        *,
        is_offline: bool = False,
    ) -> None:
        self._is_offline = is_offline
        self.missing_fill: set[bytes] = set()
        """Missing objects for `object_copying.fill_objects` to replace."""
        self._node = node
        self._storage = storage
        self._backend = backend_of(storage)
        self._layers = layers_of(storage)
        self._damage = storage.damage
        self._refetch = refetch
        self._now = now
        self._scrubbed_hour: int | None = None
        self._saved: bytes | None = None
        self.writable = True
        """The result of the last probe."""
        self.read_problem = ""
        """Why this node cannot read stored tarballs, according to the task `download_check`."""

    async def verify(self, report: IntegrityReport, *, deep: bool, repair: bool) -> None:
        """Check every referenced object. Raises Unavailable or OSError if the storage fails."""
        await self._discard_corrupt_cached(lambda _: deep, throttled=False)
        suspects = await self._scan(report, lambda _: deep, throttled=False)
        await self._resolve(suspects, report, repair=repair)

    async def scrub(self, period_days: int) -> None:
        """Check that every object exists, hash those that are due, and repair the damage.

        An object's checksum assigns it an hour of the period, so no position has to be stored.
        """
        hour, period = int(self._now().timestamp()) // SCRUB_INTERVAL_S, period_days * 24
        elapsed = 1 if self._scrubbed_hour is None else hour - self._scrubbed_hour
        hashes = self._node.leading or self._layers.bucket is None

        def is_due(checksum: bytes) -> bool:
            return period > 0 and (hour - int.from_bytes(checksum[:4])) % period < elapsed

        await self._discard_corrupt_cached(is_due, throttled=True)
        report = IntegrityReport()
        suspects = await self._scan(report, lambda each: hashes and is_due(each), throttled=True)
        await self._fetch_unreplicated(suspects)
        await self._resolve(suspects, report, repair=True)
        self._scrubbed_hour = hour
        for finding in report.damaged[:REPAIR_MAX]:
            structlog.get_logger().error(
                "damaged object could not be repaired",
                object=finding.object,
                problem=finding.problem,
                used_by=finding.used_by,
                reason=finding.error,
            )

    async def _fetch_unreplicated(self, suspects: set[bytes]) -> None:
        """An object that replication has yet to deliver is damaged only if no peer has it."""
        if peers := self._layers.peers:
            for checksum in suspects:
                if peers.queue.may_want(checksum) and checksum not in self._damage:
                    with suppress(HubError, OSError):  # `_resolve` reports the failure
                        await peers.fetch(checksum)

    async def repair_known(self) -> None:
        """Repair objects that a request or an earlier check found damaged."""
        suspects = _sample(self._damage.snapshot(), REPAIR_MAX)
        # Without the saved checksums, a restart would report the damage as repaired.
        file, saved = self._node.settings.directory / DAMAGE_FILE, self._saved or b""
        if self._saved is None:
            with suppress(OSError):
                saved = await asyncio.to_thread(file.read_bytes)
            suspects |= {saved[start : start + 32] for start in range(0, len(saved), 32)}
        await self._resolve(suspects, IntegrityReport(), repair=True)
        self._saved = saved
        if (current := b"".join(islice(self._damage.snapshot(), REPAIR_MAX))) != saved:
            with suppress(OSError):  # the disk may be full
                await asyncio.to_thread(file.write_bytes, current)
                self._saved = current

    async def probe(self) -> None:
        """Update `writable`, and recheck a sample of the missing objects to detect recovery."""
        self.writable = await self._storage.writable()
        if not self.writable:
            return
        missing = [key for key, problem in self._damage.snapshot().items() if problem == "missing"]
        for checksum in _sample(missing, RECHECK_MAX):
            with suppress(NotFound, Unavailable):
                await self._backend.open(checksum)

    async def _scan(
        self, report: IntegrityReport, should_hash: Callable[[bytes], bool], *, throttled: bool
    ) -> set[bytes]:
        """Return the objects that appear damaged. One listing replaces a request per object."""
        unseen = await table_scans.referenced_objects(self._node.store, settle_s=0)
        report.total = len(unseen)
        suspects = set(self._damage.snapshot())
        async for checksum, size, _ in self._backend.names():
            if checksum not in unseen:
                continue
            unseen.remove(checksum)
            if should_hash(checksum):
                if await self._inspect(checksum):
                    suspects.add(checksum)
                if throttled:
                    await _throttle(size)
            report.checked += 1
        report.checked = report.total
        suspects |= await self._without_remote_copy(await self._without_fill(unseen))
        if cache := self._layers.bucket_cache:
            await cache.unpin(damaged=suspects)
        return suspects

    async def _without_fill(self, absent: set[bytes]) -> set[bytes]:
        """A new member lacks all of the complete mirror's objects, too many to confirm each."""
        peers = self._layers.peers
        if not absent or (self._is_offline and peers is None):
            return absent
        required = await table_scans.referenced_objects(
            self._node.store, settle_s=0, of=objects.required_checksums
        )
        suspects = await asyncio.to_thread(
            lambda: {each for each in absent if each in required or self._is_cached(each)}
        )
        absent -= suspects
        if self._is_offline and peers is not None and absent:
            suspects |= await peers.missing_on_voters(absent)
        self.missing_fill |= absent
        return suspects

    def _is_cached(self, checksum: bytes) -> bool:
        """Whether a repair can upload the object from the cache of `hybrid` storage."""
        cache = self._layers.bucket_cache
        return cache is not None and cache.is_cached(checksum)

    async def _leave_to_fill(self, checksum: bytes, problem: Problem, rows: list[Record]) -> bool:
        """Return whether the complete mirror will replace a damaged object."""
        if self._is_offline or any(map(objects.required_checksums, rows)):
            return False
        if checksum in self._damage.unreadable or self._is_cached(checksum):
            return False
        if problem == "corrupt":
            try:  # the member that stores it again would otherwise find it present
                await self._backend.erase(checksum)
            except (HubError, OSError):
                return False
            structlog.get_logger().warning("deleted a corrupt mirror file", object=checksum.hex())
        self._damage.discard(checksum)
        self.missing_fill.add(checksum)
        return True

    async def _without_remote_copy(self, absent: set[bytes]) -> set[bytes]:
        """A replica that fetches on demand lacks an object only if the voters lack it."""
        if (peers := self._layers.peers) and peers.on_demand:
            return await peers.missing_on_voters(absent)
        return absent

    async def _discard_corrupt_cached(
        self, should_hash: Callable[[bytes], bool], *, throttled: bool
    ) -> None:
        cache = replica_cache_of(self._storage)
        if cache is None:
            return
        async for checksum, size, _ in cache.names():
            if should_hash(checksum):
                with suppress(NotFound), bulk_reads():
                    await cache.verify(checksum)
                if throttled:
                    await _throttle(size)

    async def _inspect(self, checksum: bytes) -> Problem | None:
        try:
            await self._backend.verify(checksum)
        except NotFound:
            if await self._without_remote_copy({checksum}):
                return "missing"
            self._damage.discard(checksum)
        except (Damaged, OSError):  # one unreadable file must not end the scan
            return "corrupt"
        return None

    async def _resolve(
        self, suspects: set[bytes], report: IntegrityReport, *, repair: bool
    ) -> None:
        """Confirm each suspect: it may have arrived, or lost its last reference, since the scan."""
        if not suspects:
            return
        references = await self._references(suspects)
        on_peers = await self._cached_on_peers(references)
        for checksum in sorted(suspects):
            rows = references.get(checksum)
            if rows is None:
                self._damage.discard(checksum)
            elif problem := await self._inspect(checksum):
                if await self._leave_to_fill(checksum, problem, rows):
                    continue
                if problem == "missing" and checksum in on_peers and await self._lacks_room(rows):
                    self._damage.discard(checksum)  # the backfill reports the full disk
                    continue
                self._damage.record(checksum, problem)
                used_by = [objects.describe(row, checksum) for row in rows]
                finding = Finding(checksum.hex(), problem, used_by)
                if repair:
                    finding.error = await self._repair(checksum, rows)
                repaired = repair and finding.error is None
                (report.repaired if repaired else report.damaged).append(finding)

    async def _cached_on_peers(self, references: dict[bytes, list[Record]]) -> set[bytes]:
        """Return the objects that only the mirror uses, and that a reachable voter stores."""
        cached = {
            checksum
            for checksum, rows in references.items()
            if not any(objects.is_hosted(type(row)) for row in rows)
        }
        if cached and (peers := self._layers.peers):
            with suppress(Unavailable):
                return cached - await peers.missing_on_voters(cached)
        return set()

    async def _lacks_room(self, rows: list[Record]) -> bool:
        """Whether the disk reserve refuses a copy of the cached object that these rows reference."""
        assert self._layers.directory is not None
        reserve = self._layers.directory.reserve
        if not isinstance(rows[0], CachedFile | SourceFile):  # a Git pack has no recorded size
            return await reserve.is_caching_paused()
        try:
            async with reserve.claim(rows[0].size, Purpose.CACHED_COPY):
                return False
        except StorageFull:
            return True

    async def _references(self, checksums: set[bytes]) -> dict[bytes, list[Record]]:
        found = defaultdict(list)
        for carrier in objects.REFERENCING_TABLES:
            async for rows in table_scans.rows(self._node.store, carrier):
                for row in rows:
                    for checksum in checksums.intersection(objects.checksums_of(row)):
                        found[checksum].append(row)
        return found

    async def _repair(self, checksum: bytes, rows: list[Record]) -> str | None:
        """Try each source of a good copy. Returns the reason if the object is still damaged."""
        sources: list[Callable[[], Awaitable[None]]] = []
        if peers := self._layers.peers:
            sources.append(partial(peers.fetch, checksum))
        if cache := self._layers.bucket_cache:
            sources.append(partial(cache.upload_cached, checksum))
        sources += [partial(self._refetch, row) for row in rows]
        reason = "no peer, cache or upstream has a copy"
        if checksum in self._damage.unreadable:
            reason = "the file is unreadable and may be intact: check its owner and permissions"
        for source in sources:
            try:
                await source()
            except NotFound:
                continue
            except (HubError, OSError) as error:
                reason = str(error) or type(error).__name__
                continue
            if self._is_superseded(checksum, rows) or not await self._inspect(checksum):
                structlog.get_logger().warning("repaired a damaged object", object=checksum.hex())
                return None
        return reason

    def _is_superseded(self, checksum: bytes, rows: list[Record]) -> bool:
        """Whether the upstream returned a newer file, so that the object is no longer needed."""
        with self._node.store.view() as view:
            return all(
                isinstance(row, CachedFile)
                and checksum not in objects.checksums_of(view.get(CachedFile, row.path))
                for row in rows
            )


async def _throttle(size: int) -> None:
    await asyncio.sleep(max(size / SCRUB_BYTES_PER_S, 1 / SCRUB_OBJECTS_PER_S))


def _sample(checksums: Collection[bytes], limit: int) -> set[bytes]:
    """A random subset, so that objects which stay damaged do not starve the others."""
    return set(random.sample(list(checksums), min(limit, len(checksums))))
