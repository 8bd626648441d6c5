"""Changes a cache index at random, as clients, read-ahead and other members would."""

from __future__ import annotations

from datetime import timedelta
from random import Random

from cluster import Change
from hexhub.domain.operations import cached_files
from hexhub.domain.operations.cached_files import RowChange
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.schema import CachedFile, CachedFileUse
from tests.hexhub.hubs import TestHub

NAMES = ("oak", "oak_tree", "oak2", "Pine")
PATHS = [
    *("names", "versions", "installs/hex.csv", "builds/otp/builds.txt", "builds/otp/OTP-27.tar.gz"),
    *(
        path
        for name in NAMES
        for path in (
            f"packages/{name}",
            f"api/packages/{name}",
            f"api/packages/{name}/releases/1.0.0",
            *(f"tarballs/{name}-{version}.tar" for version in ("1.0.0", "1.0.0-rc.1", "2.0.0")),
            *(f"docs/{name}-{version}.tar.gz" for version in ("1.0.0", "2.0.0")),
        )
    ),
]


async def change(hub: TestHub, index: CacheIndex, random: Random) -> None:
    """Make one change, which may remain unwritten."""
    store, path = index.store, random.choice(PATHS)
    at = hub.clock.now().replace(microsecond=0) - timedelta(hours=random.randrange(6))
    origin = random.choice(("client", "read ahead", "fill"))
    row = CachedFile(
        path=path,
        checksum=random.randbytes(32),
        size=random.randrange(50),
        upstream="",
        fetched_at=at,
        removed_at=at if path.startswith("tarballs/") and random.random() < 0.2 else None,
        read_ahead_at=None if origin == "client" else at,
        is_fill=origin == "fill",
    )
    match random.randrange(13):
        case 0 | 1 | 2:
            index.put(row, index.get_any(path))
        case 3:
            index.begin_store(row)
        case 4:
            index.drop(path)
        case 5 if old := index.get_any(path):
            index.drop_unrequested(old)
        case 6:
            index.record_use(path, at)
        case 7:
            index.record_request(path)
        case 8 | 9:
            changes = {path: RowChange(random.choice((row, row, None)), None)}
            await store.transact(cached_files.write, index.upstream, changes)
        case 10:
            use = CachedFileUse(path=index.key(path), used_at=at)
            await store.transact(cached_files.record_uses, [use])
        case 11:
            for each in index.all():
                index.end_store(each)
            await index.flush()
        case 12 if random.random() < 0.2:
            index._changed(Change(store.applied, None))
