"""Storage usage totals, computed in batches and cached for 30 seconds."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from pathlib import Path
from weakref import WeakKeyDictionary

from cluster import Store
from cluster.files import used_bytes
from hexhub.derived import table_scans
from hexhub.domain.catalog.daily_usage import CACHE, HOSTED
from hexhub.hub import Hub
from hexhub.schema import Release

CACHE_TTL_S = 30.0
PARTS = (("tables", "state"), ("log", "raft"), ("snapshot", "snapshots"))
"""The disk usage categories and their directories."""


@dataclass(slots=True)
class Sum:
    """A number of rows, and the size of their objects in bytes."""

    count: int = 0
    size: int = 0

    def add(self, size: int) -> None:
        """Count one more file of `size` bytes."""
        self.count += 1
        self.size += size


@dataclass(slots=True)
class Sums:
    """`own`: releases by repository; `cached_by_kind`: cached upstream files by kind."""

    own: dict[str, Sum] = field(default_factory=dict)
    cached_by_kind: dict[str, Sum] = field(default_factory=dict)
    docs: Sum = field(default_factory=Sum)
    unmeasured_docs: int = 0
    """The archives in `docs` that predate the recording of sizes."""

    @property
    def releases(self) -> Sum:
        """The number and total size of the releases published on this hub."""
        return _combine(self.own)

    @property
    def files(self) -> Sum:
        """The number and total size of the files in the mirror cache."""
        return _combine(self.cached_by_kind)

    @property
    def size(self) -> int:
        """Bytes of published tarballs and documentation, and of cached files."""
        return sum(self.by_origin.values())

    @property
    def by_origin(self) -> dict[str, int]:
        """The parts of `size`, under their names in the daily totals."""
        return {HOSTED: self.releases.size + self.docs.size, CACHE: self.files.size}


def _combine(sums: dict[str, Sum]) -> Sum:
    found = list(sums.values())
    return Sum(sum(each.count for each in found), sum(each.size for each in found))


@dataclass
class _Cached:
    sums: Sums = field(default_factory=Sums)
    at: float = float("-inf")
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)


_cached: WeakKeyDictionary[Store, _Cached] = WeakKeyDictionary()


async def sums(hub: Hub) -> Sums:
    """Return the storage usage totals, recomputing them if the cache has expired."""
    cached = _cached.setdefault(hub.store, _Cached())
    async with cached.lock:
        if hub.clock.monotonic() - cached.at > CACHE_TTL_S:
            cached.sums, cached.at = await _read(hub), hub.clock.monotonic()
        return cached.sums


def cached_sums(hub: Hub) -> Sums:
    """Return the cached totals without refreshing them."""
    return _cached.setdefault(hub.store, _Cached()).sums


async def _read(hub: Hub) -> Sums:
    sums = Sums()
    async for releases in table_scans.rows(hub.store, Release, pause_s=0):
        for release in releases:
            sums.own.setdefault(release.repository, Sum()).add(release.size)
            if release.has_docs:
                sums.docs.add(release.docs_size or 0)
                sums.unmeasured_docs += release.docs_size is None
    for totals in await hub.upstreams.cache_totals(hub.clock):
        for folder, counts in totals.by_folder.items():
            kind = folder.removesuffix("/") if folder.endswith("/") else "lists"
            total = sums.cached_by_kind.setdefault(kind, Sum())
            total.count += counts.files
            total.size += counts.size
    return sums


async def measure_disk(hub: Hub) -> dict[str, int]:
    """Return the bytes used by the database, Raft log and snapshots on this node."""
    return await asyncio.to_thread(_disk, hub.node.settings.directory)


def _disk(folder: Path) -> dict[str, int]:
    return {name: used_bytes(folder / part) for name, part in PARTS}
