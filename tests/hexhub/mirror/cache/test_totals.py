"""The maintained totals of the cache equal a scan of it."""

from __future__ import annotations

import asyncio
from collections import Counter
from random import Random
from unittest.mock import patch

import msgspec
import pytest
import pytest_asyncio

from hexhub.domain.operations import cached_files
from hexhub.mirror.cache import cache_index, totals as totals_module
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.totals import CacheTotals
from hexhub.schema import CachedFile
from tests.hexhub.mirror.cache import random_changes
from tests.support.polling import eventually


@pytest_asyncio.fixture
async def index(hub):
    index = CacheIndex(hub.hub.store, hub.clock)
    yield index
    await index.close()


def tarball(hub, name):
    path = f"tarballs/{name}-1.0.0.tar"
    return CachedFile(path=path, checksum=bytes(32), size=1, upstream="", fetched_at=hub.hub.now())


async def assert_equal_to_a_scan(totals, index):
    found = await totals.read()
    rows, expected, newest = list(index.all()), Counter(), {}
    for row in rows:
        folder = "".join(row.path.partition("/")[:2])
        if index.is_unrequested(row):
            origin = "fill" if row.is_fill else "unused"
        else:
            origin = "used" if row.read_ahead_at else "direct"
            expected[folder, "removed"] += row.removed_at is not None
            if folder == "tarballs/" and row.removed_at is None:
                newest.setdefault(row.path.removeprefix(folder).partition("-")[0], []).append(row)
        expected[folder, f"{origin}_files"] += 1
        expected[folder, f"{origin}_bytes"] += row.size
    assert +expected == {
        (folder, field): value
        for folder, counts in found.by_folder.items()
        for field, value in msgspec.structs.asdict(counts).items()
        if value and field != "list_bytes"
    }
    fill = [row.size for row in rows if row.is_fill and index.is_unrequested(row)]
    tarballs = [row.size for row in rows if row.path.startswith("tarballs/")]
    assert (found.overall.fill_files, found.overall.fill_bytes) == (len(fill), sum(fill))
    assert (found.tarball_files, found.tarball_bytes) == (len(tarballs), sum(tarballs))
    assert found.quota_bytes == sum(row.size for row in rows if cached_files.counts_for_quota(row))
    groups = await totals.groups("tarballs/")
    assert {name: each.newest.checksum for name, each in groups.items() if each.newest} == {
        name: max(each, key=lambda row: row.fetched_at).checksum for name, each in newest.items()
    }


@pytest.mark.parametrize("seed", range(4))
async def test_totals_equal_a_scan_after_random_changes(hub, index, monkeypatch, seed):
    # Only the random changes write, so that none falls between a read and its scan.
    monkeypatch.setattr(index, "_start_flush", lambda: None)
    monkeypatch.setattr(totals_module, "BATCH_ROWS", 3)
    monkeypatch.setattr(cache_index, "WAITING_MAX", 3 if seed % 2 else 1000)
    random, totals = Random(seed), CacheTotals(index)
    for _ in range(80):
        reading = asyncio.create_task(totals.read())
        for _ in range(random.randrange(8)):
            await random_changes.change(hub, index, random)
            await asyncio.sleep(0)
        reading.cancel()
        await asyncio.gather(reading, return_exceptions=True)
        await assert_equal_to_a_scan(totals, index)
    await totals.close()


async def test_a_change_reads_only_its_package(hub, index):
    totals = CacheTotals(index)
    index.put(tarball(hub, "oak"))
    await totals.read()
    index.put(tarball(hub, "pine"))
    with patch.object(index, "scan", wraps=index.scan) as scan:
        assert (await totals.read()).tarball_files == 2
    assert [call.kwargs for call in scan.call_args_list] == [{"prefix": "tarballs/pine-"}]
    await totals.close()


async def test_many_changes_are_summarized_without_a_reader(hub, index):
    totals = CacheTotals(index)
    for number in range(totals_module.CHANGED_MAX):
        index.put(tarball(hub, f"oak{number}"))
    await eventually(lambda: len(totals._changed) < totals_module.CHANGED_MAX)
    await totals.close()
