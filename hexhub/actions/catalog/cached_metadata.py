"""Reads upstream packages' metadata from cached tarballs, without a request."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

from cachetools import FIFOCache

from hexhub.domain.catalog import declared_sources
from hexhub.errors import HubError
from hexhub.formats.packages import tarball
from hexhub.mirror.cache.totals import CachedPackage
from hexhub.runtime.task_runner import for_each
from hexhub.schema import CachedFile, DeclaredSource
from hexhub.services.search.query import stems
from hexhub.storage.caches.replica_cache import bulk_reads

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.hub import Hub

BRIEF_WAIT_S = 0.3
"""How long a list or a suggestion waits for storage."""
HEAD_SIZES = (16_384, 262_144)
"""Clients write the metadata at the start of a tarball. Only a long file list needs a second read."""
CACHE_SIZE = 50_000
TEXT_LENGTH_MAX = 1000
LICENSES_MAX = 10


@dataclass(frozen=True, slots=True)
class CachedMetadata:
    """A package's description, the stems in it, its licenses, and its declared source."""

    description: str = ""
    words: tuple[str, ...] = ()
    licenses: tuple[str, ...] = ()
    source: DeclaredSource | None = None


_known: WeakKeyDictionary[Store, FIFOCache[bytes, CachedMetadata]] = WeakKeyDictionary()


async def load(
    hub: Hub, packages: Sequence[CachedPackage], wait_s: float = BRIEF_WAIT_S
) -> dict[str, CachedMetadata]:
    """Return the metadata that was read in time, by name. The next call continues the work."""
    known = _known.setdefault(hub.store, FIFOCache(CACHE_SIZE))
    if missing := [each for each in packages if each.checksum not in known]:
        with suppress(TimeoutError), bulk_reads():
            async with asyncio.timeout(wait_s):
                await for_each(missing, partial(load_one, hub))
    return {each.name: found for each in packages if (found := known.get(each.checksum))}


async def load_one(hub: Hub, file: CachedPackage | CachedFile) -> CachedMetadata:
    """Return a cached tarball's metadata. It is empty, and not cached, if storage fails."""
    known = _known.setdefault(hub.store, FIFOCache(CACHE_SIZE))
    if file.checksum not in known:
        with suppress(HubError, OSError):
            known[file.checksum] = _summarize(await _read(hub, file))
    return known.get(file.checksum, CachedMetadata())


async def _read(hub: Hub, file: CachedPackage | CachedFile) -> dict[str, object]:
    for size in HEAD_SIZES:
        head = hub.files.small_blobs.get(file.checksum)
        if head is None:
            blob = await hub.storage.open(file.checksum)
            head = b"".join([piece async for piece in blob.chunks(0, min(file.size, size))])
        if (found := await asyncio.to_thread(tarball.read_head_metadata, head)) is not None:
            return found
    return {}


def _summarize(metadata: dict[str, object]) -> CachedMetadata:
    description, licenses = metadata.get("description"), metadata.get("licenses")
    text = description[:TEXT_LENGTH_MAX] if isinstance(description, str) else ""
    listed = licenses[:LICENSES_MAX] if isinstance(licenses, list) else [licenses]
    names = tuple(each[:TEXT_LENGTH_MAX] for each in listed if isinstance(each, str))
    return CachedMetadata(text, tuple(stems(text)), names, declared_sources.parse(metadata))
