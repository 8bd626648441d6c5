"""Lists the upstream packages that have cached files."""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

from hexhub.mirror.cache.totals import CachedPackage
from hexhub.schema import PUBLIC, Package

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.hub import Hub

TTL_S = 30.0
KINDS = ("tarballs", "docs")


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
            cached.found = {kind: await _read(hub, kind) for kind in KINDS}
            cached.at = hub.clock.monotonic()
    return cached.found[kind]


async def _read(hub: Hub, kind: str) -> list[CachedPackage]:
    assert hub.mirror is not None
    groups = await hub.mirror.totals.groups(f"{kind}/")
    found = {name: group.newest for name, group in groups.items() if group.newest}
    await asyncio.sleep(0)  # each step takes up to 25 ms for all of hex.pm's packages
    hidden = hidden_among(hub, found)
    await asyncio.sleep(0)
    shown = [found[name] for name in sorted(found) if name not in hidden]
    await asyncio.sleep(0)
    return sorted(shown, key=lambda one: one.at, reverse=True)


def hidden_among(hub: Hub, names: Collection[str]) -> set[str]:
    """The names whose page does not show the upstream's package."""
    assert hub.mirror is not None
    with hub.store.view() as view:
        hosted = {
            name for name in hub.mirror.names.hosted & {*names} if view.get(Package, PUBLIC, name)
        }
    return hosted | hub.mirror.names.withheld_among(names)
