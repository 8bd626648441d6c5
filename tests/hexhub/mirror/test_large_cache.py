"""The quota, the listing and the offline lists work from the cache's totals."""

from __future__ import annotations

import json
from dataclasses import replace
from random import Random
from unittest.mock import patch

import pytest
import pytest_asyncio

from hexhub.domain.operations import cached_files
from hexhub.domain.operations.cached_files import RowChange
from hexhub.formats.repository import registry as wire
from hexhub.mirror import eviction
from hexhub.mirror.cache import cache_index
from hexhub.mirror.signatures.list_entries import ListEntries
from hexhub.schema import PUBLIC, CachedFile
from hexhub.sites.web.admin import usage
from tests.hexhub.cli.commands import operated
from tests.hexhub.mirror.cache import random_changes

PACKAGES = 450
"""More than two batches of a scan."""


@pytest_asyncio.fixture
async def node(tmp_path):
    unused = "http://127.0.0.1:9"  # these tests request no file
    urls = {f"upstream_{site}url": unused for site in ("", "repo_", "api_", "builds_")}
    async with operated(tmp_path, upstream_enabled="true", **urls) as running:
        yield running


async def fill(hub, requested=()):
    """Store a tarball of 10 bytes for each package, and return their paths."""
    now, rows = hub.now(), {}
    for number in range(PACKAGES):
        path, is_fill = f"tarballs/oak{number:03}-1.0.0.tar", number not in requested
        row = CachedFile(
            path=path,
            checksum=bytes(32),
            size=10,
            upstream="",
            fetched_at=now,
            read_ahead_at=now if is_fill else None,
            is_fill=is_fill,
        )
        rows[path] = RowChange(row, None)
    await hub.store.transact(cached_files.write, PUBLIC, rows)
    return list(rows)


def select_by_sorting(index, quota, prefetched):
    def rank(row):
        tier = (not row.path.startswith("builds/")) if index.is_unrequested(row) else 2
        return tier, row.path in prefetched, index.last_used(row), row.path

    rows = sorted(filter(cached_files.counts_for_quota, index.all()), key=rank)
    excess = sum(row.size for row in rows) - quota
    for row in rows:
        if excess > 0 and (row.removed_at is None or index.is_unrequested(row)):
            excess -= row.size
            yield row


@pytest.mark.parametrize("seed", range(2))
async def test_eviction_selects_the_same_files_as_sorting_the_cache(node, monkeypatch, seed):
    mirror, random = node.hub.hub.mirror, Random(seed)
    monkeypatch.setattr(mirror.index, "_start_flush", lambda: None)
    monkeypatch.setattr(eviction, "EVICTED_MAX", 3)
    prefetched = random.sample([path for path in random_changes.PATHS if "0.tar" in path], 4)
    await mirror.store.transact(cached_files.mark_prefetched, PUBLIC, prefetched)
    for _ in range(60):
        for _ in range(5):
            await random_changes.change(node.hub, mirror.index, random)
        quota = random.randrange(400)
        found = await mirror.eviction.files_to_evict(quota)
        assert found == list(select_by_sorting(mirror.index, quota, prefetched))
    for row in mirror.index.all():
        mirror.index.end_store(row)


@pytest.mark.parametrize("evicted", [0, 2])
async def test_the_quota_reads_only_the_packages_that_it_evicts(node, evicted):
    mirror = node.hub.hub.mirror
    await fill(node.hub.hub)
    await mirror.totals.read()
    mirror.quota.limit = 10 * (PACKAGES - evicted)
    with patch.object(mirror.index, "scan", wraps=mirror.index.scan) as scan:
        await mirror.eviction.enforce_quota()
    assert (scan.call_count, mirror.quota.used) == (evicted, 10 * PACKAGES)
    assert (await mirror.totals.read()).quota_bytes == mirror.quota.limit


async def test_the_quota_can_evict_more_than_the_write_buffer(node, monkeypatch):
    mirror = node.hub.hub.mirror
    monkeypatch.setattr(cache_index, "WAITING_MAX", 100)
    monkeypatch.setattr(eviction, "EVICTED_MAX", 50)
    paths = await fill(node.hub.hub, requested=[7])
    mirror.quota.limit = 10
    await mirror.eviction.enforce_quota()
    assert await mirror.flush()
    assert [row.path for row in mirror.index.all()] == [paths[7]]


async def test_listings_and_statistics_omit_filled_files(node):
    async def output(*words):
        return json.loads((await node("mirror", *words, "--json")).out)

    paths = await fill(node.hub.hub, requested=[0, 440])
    assert [row["path"] for row in await output("list")] == [paths[0], paths[440]]
    assert [row["path"] for row in await output("list", "--unrequested")] == paths
    stats = await output("stats")
    assert stats["cached"] == {"tarballs": {"files": 2, "bytes": 20}}
    assert (stats["read_ahead"]["files"], stats["read_ahead"]["bytes"]) == (0, 0)


async def test_the_files_of_a_disabled_mirror_count_as_used_space(hub):
    await fill(hub.hub)
    assert (await usage.sums(hub.hub)).files == usage.Sum(PACKAGES, 10 * PACKAGES)


async def test_a_paused_hub_lists_its_requested_packages_without_reading_their_rows(node):
    hub, mirror = node.hub.hub, node.hub.hub.mirror
    paths = await fill(hub, requested=[1, 2])
    mirror.adjust(replace(mirror.upstream.settings, offline=True, paused=True))
    chunks = (wire.names_chunk(wire.NamesEntry(f"oak{n:03}", None)) for n in range(PACKAGES))
    entries = ListEntries(wire.join(chunks, PUBLIC))
    with patch.object(mirror.index, "tarballs", wraps=mirror.index.tarballs) as tarballs:
        assert list(await mirror.offline.filter_index("names", entries)) == ["oak001", "oak002"]
        mirror.index.record_use(paths[3], hub.now())
        assert await mirror.flush()
        assert len(await mirror.offline.filter_index("names", entries)) == 3
    tarballs.assert_not_called()

    revision = mirror.offline.revision
    mirror.index.record_use(paths[1], hub.now())
    assert await mirror.flush()
    assert mirror.offline.revision == revision
