"""Reads upstream package descriptions from cached tarballs, without contacting the upstream."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

from cachetools import LRUCache

from hexhub.errors import HubError
from hexhub.formats.packages import tarball
from hexhub.sites.web.packages import cached_packages

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.hub import Hub
    from hexhub.schema import CachedFile

TIMEOUT_S = 0.3
"""How long a page waits for storage. Descriptions read in that time are cached."""
HEAD_SIZE = 16_384
"""Clients write the metadata within this many bytes of the start of a tarball."""
CACHE_SIZE = 5_000

_known: WeakKeyDictionary[Store, LRUCache[bytes, str]] = WeakKeyDictionary()


async def load(hub: Hub, names: Iterable[str]) -> dict[str, str]:
    """Return descriptions by package name, for the packages that have a cached tarball."""
    if hub.mirror is None:
        return {}
    fetched = {each.name: each.version for each in await cached_packages.newest(hub)}
    rows = {
        name: row
        for name in names
        if name in fetched and (row := hub.mirror.cached.tarball(name, fetched[name])) is not None
    }
    known = _known.setdefault(hub.store, LRUCache(CACHE_SIZE))
    missing = [row for row in rows.values() if row.checksum not in known]
    with suppress(TimeoutError):
        async with asyncio.timeout(TIMEOUT_S):
            await asyncio.gather(*(_read(hub, row, known) for row in missing))
    return {name: known.get(row.checksum, "") for name, row in rows.items()}


async def _read(hub: Hub, row: CachedFile, known: LRUCache[bytes, str]) -> None:
    head = hub.files.small_blobs.get(row.checksum)
    if head is None:
        try:
            blob = await hub.storage.open(row.checksum)
            pieces = [piece async for piece in blob.chunks(0, min(row.size, HEAD_SIZE))]
        except HubError:
            return
        head = b"".join(pieces)
    known[row.checksum] = tarball.read_description(head) or ""
