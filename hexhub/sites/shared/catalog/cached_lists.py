"""Lists the upstream packages that have cached files."""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

from hexhub.schema import PUBLIC, Package

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.hub import Hub

TTL_S = 30.0
KINDS = {"tarballs": ".tar", "docs": ".tar.gz"}
"""The cache directories to list, with their file extensions."""


@dataclass(frozen=True, slots=True)
class CachedPackage:
    """An upstream package and its most recently fetched release."""

    name: str
    version: str
    at: datetime
    checksum: bytes
    size: int


@dataclass
class _Cached:
    at: float = -TTL_S
    found: dict[str, list[CachedPackage]] = field(
        default_factory=lambda: {kind: [] for kind in KINDS}
    )
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)


_cached: WeakKeyDictionary[Store, _Cached] = WeakKeyDictionary()


async def newest(hub: Hub, kind: str = "tarballs") -> list[CachedPackage]:
    """List packages with cached `tarballs` or `docs`, latest fetch first. Cached for 30 s."""
    if hub.mirror is None:
        return []
    cached = _cached.setdefault(hub.store, _Cached())
    async with cached.lock:
        if hub.clock.monotonic() - cached.at >= TTL_S:
            cached.found = await _read(hub)
            cached.at = hub.clock.monotonic()
    return cached.found[kind]


async def _read(hub: Hub) -> dict[str, list[CachedPackage]]:
    assert hub.mirror is not None
    found: dict[str, dict[str, CachedPackage]] = {kind: {} for kind in KINDS}
    async for rows in hub.mirror.cached.batches():
        for row in rows:
            kind, _, file = row.path.partition("/")
            if kind not in KINDS or row.removed_at is not None:
                continue
            name, _, version = file.removesuffix(KINDS[kind]).partition("-")
            known = found[kind].get(name)
            if known is None or known.at < row.fetched_at:
                found[kind][name] = CachedPackage(
                    name, version, row.fetched_at, row.checksum, row.size
                )
    for each in found.values():
        for name in hidden_among(hub, each):
            del each[name]
    return {
        kind: sorted(each.values(), key=lambda one: one.at, reverse=True)
        for kind, each in found.items()
    }


def hidden_among(hub: Hub, names: Collection[str]) -> set[str]:
    """The names whose page does not show the upstream's package."""
    assert hub.mirror is not None
    with hub.store.view() as view:
        hosted = {
            name for name in hub.mirror.names.hosted & {*names} if view.get(Package, PUBLIC, name)
        }
    return hosted | hub.mirror.names.withheld_among(names)
