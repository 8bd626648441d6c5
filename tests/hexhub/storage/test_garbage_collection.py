"""The scheduled sweep: its keep-set, grace period and safety limit."""

from datetime import timedelta
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from hexhub.domain.operations import complete_mirror
from hexhub.formats.repository import envelope, registry
from hexhub.schema import CachedFile, Release
from hexhub.services.garbage_collection.garbage_collection import GarbageCollector, Plan
from hexhub.storage.ownership.storage_ownership import DeletionRefused
from hexhub.storage.s3.storage import S3Storage
from hexhub.timings import Timings
from tests.hexhub import hubs
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import docs, package
from tests.hexhub.storage import buckets
from tests.hexhub.storage.maintenance import (
    backdate,
    cache_file,
    doctor,
    metric,
    path_of,
    plant,
    publish,
    run_task,
    storage_checks_only as storage_checks_only,
)
from tests.hexhub.storage.s3_settings import settings
from tests.support.polling import eventually
from tests.support.source_registry import KEY


async def test_scheduled_sweep_deletes_only_old_unreferenced_objects(pair):
    hub, folder = pair.hub, pair.hub.folder / "data/storage"
    assert (await pair.mara.publish(package("acorn"))).status == 201
    assert (
        await pair.mara.post("/api/packages/acorn/releases/1.0.0/docs", data=docs())
    ).status == 201
    mirrored = await pair.publish("oak", "1.0.0")
    assert (await pair.get("/tarballs/oak-1.0.0.tar")).status == 200
    await eventually(lambda: not hub.hub.mirror.cache.under_way)
    await hub.hub.mirror.index.flush()
    old = plant(folder, b"old")
    backdate(folder)
    plant(folder, b"upload in progress")

    await run_task(hub, "storage_sweep")

    assert not old.exists()
    for body in (package("acorn"), docs(), mirrored, b"upload in progress"):
        assert path_of(folder, body).exists()
    # The other object is the upstream's name list from before oak.
    assert await metric(hub, "hexhub_storage_gc_deleted_total") == 2


def set_free_space(monkeypatch, hub, free):
    monkeypatch.setattr("cluster.settings.free_bytes", lambda path: free)
    monkeypatch.setattr(hub.hub.node.store._room, "_until", 0.0)


async def test_sweep_frees_a_full_disk(tmp_path, monkeypatch):
    folder = tmp_path / "objects"  # outside DATA_DIR, so that a sweep needs a fencing token
    async with operated(tmp_path, storage_path=str(folder)) as node:
        await publish(node.hub, "acorn")
        garbage = plant(folder, b"old")
        backdate(folder)

        set_free_space(monkeypatch, node.hub, 1 << 20)
        assert (await node("storage", "sweep")).code == 6
        set_free_space(monkeypatch, node.hub, 40 << 20)
        assert (await node("storage", "sweep")).code == 0

        assert not garbage.exists()
        assert (await node("quota", "set", "hexpm", "--packages", "9")).code == 6


async def test_mirror_eviction_frees_a_full_disk(pair, monkeypatch):
    hub, mirror, folder = pair.hub, pair.hub.hub.mirror, pair.hub.folder / "data/storage"
    mirrored = await pair.publish("oak", "1.0.0")
    assert (await pair.get("/tarballs/oak-1.0.0.tar")).status == 200
    await eventually(lambda: not mirror.cache.under_way)
    await mirror.index.flush()
    await publish(hub, "acorn")
    backdate(folder)
    set_free_space(monkeypatch, hub, 40 << 20)

    mirror.eviction.evict(await mirror.eviction.files_to_evict(0))
    await mirror.index.flush()
    await run_task(hub, "storage_sweep")

    assert not path_of(folder, mirrored).exists()


@pytest.mark.parametrize(("published", "unreferenced"), [(False, 2), (True, 11)])
async def test_implausible_sweep_halts_until_an_operator_runs_it(tmp_path, published, unreferenced):
    folder = tmp_path / "data/storage"
    async with operated(tmp_path) as node:
        if published:
            await publish(node.hub, "acorn")
        garbage = [plant(folder, bytes([number])) for number in range(unreferenced)]
        backdate(folder)

        await run_task(node.hub, "storage_sweep")

        assert all(path.exists() for path in garbage)
        assert await metric(node.hub, "hexhub_storage_gc_halted") == 1
        assert f"bad: halted: a sweep would delete {unreferenced} of" in await doctor(node)
        assert (await node("storage", "sweep")).out.splitlines()[-1] == f"{unreferenced} deleted"
        assert await metric(node.hub, "hexhub_storage_gc_halted") == 0


@pytest.mark.extended
@pytest.mark.parametrize(
    ("repository", "others", "has_current", "halts"),
    [
        ("hexpm", 10, True, False),
        ("hexpm", 11, True, True),
        ("hexpm", 0, False, True),
        ("unknown", 0, True, True),
    ],
)
async def test_replaced_lists_do_not_count_toward_the_safety_limit(
    pair, repository, others, has_current, halts
):
    hub, mirror, folder = pair.hub, pair.hub.hub.mirror, pair.hub.folder / "data/storage"
    await publish(hub, "acorn")
    await pair.publish("oak", "1.0.0")
    for path in ("/names", "/versions"):
        current = (await pair.get(path)).body
        await eventually(lambda: not mirror.cache.under_way)
        await mirror.index.flush()
        if not has_current:
            path_of(folder, current).unlink()
    used = list(folder.glob("??/*"))
    garbage = [plant(folder, docs() + bytes([number])) for number in range(others)]
    for number in range(15):
        names = registry.encode_names(repository, [registry.NamesEntry(f"p{number}")])
        versions = registry.encode_versions(
            repository, [registry.VersionsEntry(f"p{number}", ("1.0.0",))]
        )
        garbage += [plant(folder, envelope.seal(each, KEY)) for each in (names, versions)]
    backdate(folder)

    await run_task(hub, "storage_sweep")

    assert {path.exists() for path in garbage} == {halts}
    assert all(path.exists() for path in used)
    assert await metric(hub, "hexhub_storage_gc_halted") == halts


async def test_object_uploaded_again_after_the_listing_is_retained(
    tmp_path, s3_server, monkeypatch
):
    bucket = await buckets.make_bucket(s3_server)
    async with hubs.running(tmp_path, **settings(s3_server, bucket.name)) as hub:
        await publish(hub, "acorn")
        storage = hub.hub.storage
        ((checksum, size, modified),) = [each async for each in storage.names()]

        async def outdated_listing():
            yield checksum, size, modified - timedelta(days=2)

        monkeypatch.setattr(storage, "names", outdated_listing)
        assert await storage.sweep([], older_than_s=3600) == 0
        assert await storage.missing([checksum]) == []


async def test_a_lagging_member_catches_up_before_it_sweeps(tmp_path, monkeypatch):
    folder = tmp_path / "data/storage"
    async with operated(tmp_path) as node:
        tarball, store = path_of(folder, await publish(node.hub, "acorn")), node.hub.hub.store
        with store.view() as view:
            (release,) = view.scan(Release)
        # The member has the object, but applies the release only in the barrier.
        await store.transact(lambda tx: tx.delete(release))
        monkeypatch.setattr(store, "barrier", lambda: store.transact(lambda tx: tx.put(release)))
        garbage = plant(folder, b"garbage")
        backdate(folder)
        await node.hub.hub.files.collector.sweep(3600)
    assert (tarball.exists(), garbage.exists()) == (True, False)


@pytest.mark.parametrize(
    ("garbage", "in_use", "is_implausible"),
    [(0, 0, False), (1, 0, True), (10, 1, False), (11, 10, True), (11, 11, False)],
)
def test_a_plan_above_the_safety_limit_is_implausible(garbage, in_use, is_implausible):
    plan = Plan(set(), 0, 0.0, garbage + in_use, in_use, [None] * garbage)
    assert plan.implausible == is_implausible


@pytest.mark.parametrize(
    ("in_bucket", "leading", "unreachable", "sweeps"),
    [
        (False, False, "replica", True),
        (False, True, "voter", False),
        (True, False, None, False),
        (True, True, None, True),
    ],
)
async def test_a_sweep_needs_ownership_every_voter_and_for_a_bucket_the_leader(
    in_bucket, leading, unreachable, sweeps
):
    storage = Mock(S3Storage if in_bucket else None, sweep=AsyncMock(return_value=1))
    members = [
        SimpleNamespace(name=name, replica=name == "replica", reachable=name != unreachable)
        for name in ("voter", "replica")
    ]
    node = Mock(leading=leading, members=lambda: members, store=AsyncMock())
    collector = GarbageCollector(node, storage, AsyncMock(), Timings())
    collector.plan = AsyncMock(return_value=Plan(set(), 0, 0.0, 1, 1, []))
    assert await collector.sweep(0) == sweeps
    collector.ownership.require_exclusive.side_effect = DeletionRefused("another hub owns it")
    with pytest.raises(DeletionRefused):
        await collector.sweep(0)


@pytest.mark.parametrize(
    ("hosted", "others", "deleted"), [(0, 0, 30), (0, 1, 0), (1, 10, 40), (1, 11, 0)]
)
async def test_the_safety_limit_exempts_only_the_discarded_fill(hub, hosted, others, deleted):
    folder, store = hub.folder / "data/storage", hub.hub.store
    if hosted:
        await publish(hub, "acorn")
    for number in range(30):
        await cache_file(hub, b"filled %d" % number, is_fill=True)
    for number in range(others):
        plant(folder, b"other %d" % number)
    backdate(folder)
    with store.view() as view:
        paths = [row.path for row in view.scan(CachedFile)]
    await store.transact(complete_mirror.discard, paths, hub.clock.now())

    await run_task(hub, "storage_sweep")

    collector = hub.hub.files.collector
    assert (collector.deleted, collector.halted is None) == (deleted, deleted > 0)
