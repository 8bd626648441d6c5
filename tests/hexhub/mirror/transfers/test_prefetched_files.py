"""A prefetch is committed before it succeeds, and its files are evicted last."""

import json
from unittest.mock import patch

import pytest
from structlog.testing import capture_logs

from cluster import ClusterError
from hexhub.domain.operations import cached_files
from hexhub.schema import CachedFile
from tests.hexhub.mirror.release_checks import add_rules, gate, open_world, settle
from tests.support.locks import mix_lock

NAMES = ("removed", "prefetched", "ordinary")
REMOVED, PREFETCHED, ORDINARY = PATHS = [f"tarballs/{name}-1.0.0.tar" for name in NAMES]


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        for name in NAMES:
            world.upstream.publish(name, "1.0.0")
        yield world


async def omitted(world, node):
    done = await node("mirror", "export", str(world.folder / "export.tar"), "--json")
    assert done.code == 0, done
    return [row["path"] for row in json.loads(done.out)["omitted"]]


async def test_a_prefetch_fails_until_its_rows_are_committed(world):
    node = await world.start("hub")
    store = node.hub.hub.store
    with patch.object(cached_files, "write", side_effect=ClusterError("no quorum")):
        done = await node("mirror", "add", "prefetched")
    assert (done.code, "4 files requested: 4 failed" in done.out) == (1, True)
    assert (await node("mirror", "add", "prefetched")).code == 0
    with store.view() as view:
        assert view.count(CachedFile) == 4
    with patch.object(store, "transact", side_effect=ClusterError("no quorum")):
        assert (await node("mirror", "add", "prefetched")).code == 0  # it needs no write


async def test_the_quota_evicts_prefetched_files_last_and_removed_ones_never(world):
    node = await world.start("hub")
    for name, path in zip(NAMES, PATHS, strict=True):
        assert (await node.hub.nobody.get(f"/{path}")).status == 200
        if name != "ordinary":
            docs = ["--with-docs"] if name == "removed" else []
            assert (await node("mirror", "add", name, *docs)).code == 0
        await world.advance(hours=2)
    world.upstream.remove("removed", "1.0.0")
    assert await gate(node.hub.nobody, "removed", "1.0.0") == {"removed"}
    node = await world.start("hub")
    mirror = node.hub.hub.mirror

    async def enforce(quota):
        mirror.quota.limit = quota
        with capture_logs() as logs:
            await next(task for task in mirror.tasks() if task.name == "mirror_quota").step()
        await settle(node)
        logged = [path for line in logs for path in line.get("paths", ())]
        return [path for path in PATHS if mirror.index.get(path)], logged

    size = sum(mirror.index.get(path).size for path in PATHS)
    assert await enforce(size - 1) == ([REMOVED, PREFETCHED], [])
    assert await omitted(world, node) == []
    assert await enforce(1) == ([REMOVED], [PREFETCHED])
    assert await omitted(world, node) == [PREFETCHED]


@pytest.mark.extended
@pytest.mark.parametrize(
    "command", [("add", "prefetched"), ("evict", "prefetched"), ("evict", "--path", PREFETCHED)]
)
async def test_a_new_prefetch_or_an_explicit_eviction_ends_the_report(world, command):
    node = await world.start("hub")
    await node("mirror", "add", "prefetched")
    await node("mirror", "evict", "--quota", "0")
    assert await omitted(world, node) == [PREFETCHED]
    assert (await node("mirror", *command)).code == 0
    assert await omitted(world, node) == []


@pytest.mark.release
async def test_every_member_reports_an_evicted_prefetch(world):
    voter, replica = await world.start_member("hub"), await world.start_member("replica", "replica")
    assert (await replica("mirror", "add", "prefetched")).code == 0
    await voter("mirror", "evict", "--quota", "0")
    for node in (voter, replica):
        await node.hub.hub.store.barrier()
        assert PREFETCHED in (await node("doctor")).out


async def test_a_prefetched_entry_needs_no_download_for_a_license_rule(world):
    world.upstream.publish("prefetched", "2.0.0")
    node = await world.start("hub")
    await add_rules(node, "license allow MIT")
    (lock := world.folder / "mix.lock").write_bytes(mix_lock({"prefetched": "1.0.0"}))
    done = await node("mirror", "add", "--lock", str(lock))
    assert done.code == 0, done
    world.upstream.requests.clear()
    assert (await node.hub.nobody.get("/repo/packages/prefetched")).status == 200
    assert not world.upstream.requests
