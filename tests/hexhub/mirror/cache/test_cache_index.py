"""The mirror's cache index is persisted to the tables."""

from __future__ import annotations

import asyncio
from datetime import timedelta
from typing import Any

import msgspec

from hexhub.domain.operations import cached_files
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.schema import CachedFile
from tests.hexhub.hubs import TestHub


def file(hub: TestHub, path: str) -> CachedFile:
    return CachedFile(path=path, checksum=bytes(32), size=1, upstream="", fetched_at=hub.hub.now())


async def test_a_file_added_during_a_flush_is_persisted(hub: TestHub) -> None:
    store = hub.hub.store
    index = CacheIndex(store, hub.clock)
    transact = store.transact

    async def slowly(work: Any, *arguments: Any) -> Any:
        if work is cached_files.record_uses:
            index.put(file(hub, "tarballs/late-1.0.0.tar"))
        return await transact(work, *arguments)

    index.put(file(hub, "tarballs/early-1.0.0.tar"))
    index.record_use("tarballs/early-1.0.0.tar", hub.hub.now())
    store.transact = slowly
    try:
        assert await index.flush()
    finally:
        store.transact = transact
    with store.view() as view:
        there = [row.path for row in view.scan(CachedFile)]
    assert there == ["tarballs/early-1.0.0.tar", "tarballs/late-1.0.0.tar"]
    await index.close()


async def test_a_file_that_is_still_being_stored_is_listed_and_can_be_evicted(hub: TestHub) -> None:
    index = CacheIndex(hub.hub.store, hub.clock)
    row = file(hub, "tarballs/served-1.0.0.tar")
    index.begin_store(row)
    assert list(index.all()) == [row]
    index.drop(row.path)
    assert not index.is_storing(row)
    assert list(index.all()) == []
    await index.close()


async def test_flush_waits_for_a_file_that_is_still_being_stored(hub: TestHub) -> None:
    index = CacheIndex(hub.hub.store, hub.clock)
    row = file(hub, "tarballs/served-1.0.0.tar")
    index.begin_store(row)
    asyncio.get_running_loop().call_soon(index.put, row)  # runs only once `flush` waits
    assert await index.flush()
    with hub.hub.store.view() as view:
        assert view.get(CachedFile, row.path) == row
    await index.close()


def versions_of_one_file(hub: TestHub) -> tuple[CachedFile, CachedFile]:
    older = file(hub, "packages/pine")
    later = older.fetched_at + timedelta(seconds=1)
    return older, msgspec.structs.replace(older, checksum=b"1" * 32, fetched_at=later)


async def test_delayed_write_does_not_replace_a_newer_row(hub: TestHub) -> None:
    hub.clock.stop()
    slow, fast = CacheIndex(hub.hub.store, hub.clock), CacheIndex(hub.hub.store, hub.clock)
    older, newer = versions_of_one_file(hub)
    slow.put(older)
    fast.put(newer)
    await fast.close()
    invalidated: list[str] = []
    slow.on_change = invalidated.append
    await slow.close()
    assert (slow.get(older.path), fast.get(older.path)) == (newer, newer)
    assert invalidated == [older.path]


async def test_slowly_stored_file_does_not_replace_a_newer_row(hub: TestHub) -> None:
    index = CacheIndex(hub.hub.store, hub.clock)
    older, newer = versions_of_one_file(hub)
    index.put(newer)
    index.put(older)
    await index.close()
    assert index.get(older.path) == newer


async def test_row_from_a_clock_that_was_ahead_is_replaced(hub: TestHub) -> None:
    index = CacheIndex(hub.hub.store, hub.clock)
    current, future = versions_of_one_file(hub)
    index.put(future)
    await index.flush()
    index.put(current, replaces=future)
    confirmed = msgspec.structs.replace(current, confirmed_at=current.fetched_at)
    index.put(confirmed)
    await index.close()
    assert index.get(current.path) == confirmed
