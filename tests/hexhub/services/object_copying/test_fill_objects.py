"""The complete mirror's own files are copied last, and their loss is no damage."""

import hashlib
import shutil
from contextlib import asynccontextmanager
from types import SimpleNamespace
from unittest.mock import Mock, patch

import msgspec
import pytest

from hexhub.actions.cluster_membership import cluster_changes, cluster_safety
from hexhub.derived import table_scans
from hexhub.domain.core.audit import OPERATOR
from hexhub.node.wiring import components
from hexhub.runtime.burst import Burst
from hexhub.schema import CachedFile
from hexhub.services.object_copying import fill_objects
from hexhub.services.object_copying.fill_objects import LOST_AFTER_S, FillObjects
from hexhub.storage.disk import disk_reserve
from tests.hexhub.cli.commands import operated
from tests.hexhub.storage import clusters
from tests.hexhub.storage.maintenance import (
    cache_file,
    doctor,
    find_task,
    path_of,
    plant,
    run_task,
    storage_checks_only as storage_checks_only,
)
from tests.hexhub.storage.peer_nodes import RESERVE, storage_nodes
from tests.support.polling import eventually

BODY = b"unrequested"
CHECKSUM = hashlib.sha256(BODY).digest()


def count_rows(hub):
    with hub.hub.store.view() as view:
        return view.count(CachedFile)


@asynccontextmanager
async def member(hub, tmp_path):
    """The tasks of the first of three members, which share the hub's tables."""
    store = hub.hub.store
    async with storage_nodes(tmp_path, 3) as (here, *peers):
        node = SimpleNamespace(
            store=store,
            replica=False,
            members=here.members,
            voters=lambda: [each for each in here.members() if not each.replica],
        )
        backfill = components.create_backfill(here.storage, store, here.clock, Burst(here.clock))
        may_discard = Mock(return_value=True)
        unavailable, reported = set(), set()
        fill = FillObjects(
            node, here.storage, backfill, reported, may_discard, here.clock, unavailable
        )
        task = fill.task()

        async def run(after_s=0):
            here.clock.advance(after_s)
            store.notify_subscribers()
            await backfill.task().step()
            await task.step()

        async with task.resources():
            yield SimpleNamespace(
                here=here,
                peers=peers,
                backfill=backfill,
                task=task,
                count_uncopied=fill.count_uncopied,
                run=run,
                may_discard=may_discard,
                unavailable=unavailable,
                reported=reported,
            )


async def test_the_fill_is_copied_last_and_is_no_backlog(hub, tmp_path):
    async with member(hub, tmp_path) as it:
        folder = it.peers[0].folder / "storage"
        plant(folder, await cache_file(hub, BODY, is_fill=True))
        plant(folder, await cache_file(hub, b"requested"))
        assert it.count_uncopied() is None
        await it.task.step()
        assert (it.here.holds(CHECKSUM), it.count_uncopied()) == (False, 1)

        await it.backfill.task().step()
        assert (it.here.storage.behind, (await it.backfill.backlog()).missing) == (0, 0)
        assert not it.here.holds(CHECKSUM)

        await cache_file(hub, b"a requested file that no member has")
        later = plant(folder, await cache_file(hub, b"later", is_fill=True))
        await it.run()
        assert it.here.holds(CHECKSUM)
        assert it.here.holds(bytes.fromhex(later.name))
        assert it.count_uncopied() == 0


async def test_a_caching_replica_copies_the_fill_only_after_a_promotion(hub, tmp_path):
    async with member(hub, tmp_path) as it:
        await it.run()
        it.here.role = "replica"
        plant(it.peers[0].folder / "storage", await cache_file(hub, BODY, is_fill=True))
        await it.run()
        assert not it.here.holds(CHECKSUM)
        it.here.role = "follower"
        await it.run()
        assert it.here.holds(CHECKSUM)


async def test_a_lost_file_is_discarded_once_it_can_be_downloaded_again(hub, tmp_path):
    async with member(hub, tmp_path) as it:
        await cache_file(hub, BODY, is_fill=True)
        await cache_file(hub, b"requested")
        it.peers[0].reachable = False
        await it.run()
        assert (count_rows(hub), len(it.unavailable)) == (2, 1)

        it.may_discard.return_value = False
        await it.run(LOST_AFTER_S)
        assert count_rows(hub) == 2

        it.may_discard.return_value = True
        await it.run()
        assert (count_rows(hub), it.unavailable) == (1, set())


async def test_a_full_member_discards_a_file_only_after_its_last_copy_is_gone(hub, tmp_path):
    async with member(hub, tmp_path) as it:
        plant(it.peers[0].folder / "storage", await cache_file(hub, BODY, is_fill=True))
        with patch.object(disk_reserve, "free_bytes", return_value=RESERVE):
            for _ in range(2):
                await it.run(LOST_AFTER_S)
            assert (count_rows(hub), it.here.holds(CHECKSUM)) == (1, False)

            it.peers[0].reachable = False
            await it.run()
            assert count_rows(hub) == 1
            await it.run(LOST_AFTER_S)
            assert count_rows(hub) == 0


@pytest.mark.parametrize("is_reachable", [True, False])
async def test_a_silent_voter_delays_a_large_discard(hub, tmp_path, monkeypatch, is_reachable):
    monkeypatch.setattr(fill_objects, "UNCONFIRMED_MAX", 0)
    async with member(hub, tmp_path) as it:
        await cache_file(hub, BODY, is_fill=True)
        it.peers[0].reachable = is_reachable
        it.peers[0].stop_responding()
        for _ in range(2):
            await it.run(LOST_AFTER_S)
        assert count_rows(hub) == 1

        del it.here.nodes[it.peers[0].name]
        for _ in range(2):
            await it.run(LOST_AFTER_S)
        it.here.nodes[it.peers[0].name] = it.peers[0]
        assert count_rows(hub) == 0


async def test_a_replica_supplies_the_last_copy(hub, tmp_path):
    async with member(hub, tmp_path) as it:
        replica = it.peers[0]
        replica.role, it.peers[1].reachable = "replica", False
        plant(replica.folder / "storage", await cache_file(hub, BODY, is_fill=True))
        for _ in range(2):
            await it.run(LOST_AFTER_S)
        await replica.storage.supply_voters()
        assert (count_rows(hub), it.here.holds(CHECKSUM)) == (1, True)


@pytest.mark.parametrize("is_offline", [False, True])
async def test_a_lost_file_is_damage_only_on_an_offline_hub(tmp_path, is_offline):
    async with operated(tmp_path, HEXHUB_OFFLINE=str(is_offline).lower()) as node:
        folder = tmp_path / "data/storage"
        path_of(folder, await cache_file(node.hub, b"missing", is_fill=True)).unlink()
        path_of(folder, await cache_file(node.hub, BODY, is_fill=True)).write_bytes(b"corrupt")

        code = (await node("storage", "verify", "--deep")).code

        assert (code, node.hub.hub.storage.damaged) == ((7, 2) if is_offline else (0, 0))
        assert ("bad:" in await doctor(node)) == is_offline
        assert path_of(folder, BODY).exists() == is_offline


async def test_a_single_node_discards_the_files_that_the_scrub_misses(pair):
    hub, mirror = pair.hub, pair.hub.hub.mirror
    await pair.publish("oak", "1.0.0")
    assert (await pair.get("/tarballs/oak-1.0.0.tar")).status == 200
    await mirror.index.flush()
    path_of(hub.folder / "data/storage", await cache_file(hub, BODY, is_fill=True)).unlink()
    await run_task(hub, "storage_scrub")
    task = find_task(hub, "storage_fill")

    def has_row():
        with hub.hub.store.view() as view:
            return any(row.is_fill for row in view.scan(CachedFile))

    for _ in range(2):
        await task.step()
        hub.clock.advance(LOST_AFTER_S)
    assert has_row()
    await mirror.poller.poll()
    await task.step()
    assert not has_row()


async def test_a_scan_includes_many_rows_that_change_meanwhile(hub, monkeypatch):
    await cache_file(hub, BODY)
    with hub.hub.store.view() as view:
        (row,) = view.scan(CachedFile)
    added = [msgspec.structs.replace(row, path=f"a{n}", checksum=b"%032d" % n) for n in range(501)]

    async def rows(store, table):
        if table is CachedFile:
            await store.transact(lambda tx: [tx.put(each) for each in added])
            store.notify_subscribers()
            yield [row]

    monkeypatch.setattr(table_scans, "rows", rows)
    assert len(await table_scans.referenced_objects(hub.hub.store, settle_s=0)) == 502


async def test_the_fill_is_evicted_first_from_a_hybrid_cache(tmp_path, s3_server):
    async with operated(tmp_path, **await clusters.bucket_settings(s3_server, "hybrid")) as node:
        hub = node.hub
        hub.hub.storage.size_max = 250
        async with find_task(hub, "storage_fill").resources():
            requested = await cache_file(hub, bytes(100))
            for number in range(1, 4):
                await cache_file(hub, bytes([number]) * 100, is_fill=True)
                hub.hub.store.notify_subscribers()
        assert hub.hub.storage.is_cached(hashlib.sha256(requested).digest())


@pytest.mark.release
@pytest.mark.parametrize("is_dead", [True, False])
async def test_a_removal_retains_the_fill_if_it_can_and_reports_no_loss(tmp_path, is_dead):
    async with clusters.running(tmp_path) as cluster:
        members = await cluster.form({}, {}, {})
        leader = next(each for each in members if each.hub.node.leading)
        departing, other = (each for each in members if each is not leader)
        await cache_file(departing.client, BODY, is_fill=True)
        departing.path(await cache_file(departing.client, b"lost", is_fill=True)).unlink()
        if is_dead:
            await departing.stop()
            await eventually(lambda: not all(each.reachable for each in leader.hub.node.members()))
        change = cluster_changes.MemberChange(action="remove", name=departing.name, origin=OPERATOR)

        outcome = await cluster_changes.apply(leader.hub, change)

        assert (outcome.pending_objects, outcome.lost) == (0, [])
        assert any(each.path(BODY).exists() for each in (leader, other)) != is_dead


@pytest.mark.release
async def test_only_the_mirror_option_waits_for_the_copies_of_the_fill(tmp_path):
    async with clusters.running(tmp_path) as cluster:
        first, *others = await cluster.form({}, {}, {})
        await cache_file(first.client, BODY, is_fill=True)
        lost = await cache_file(first.client, b"lost", is_fill=True)
        for each in (first, *others):
            each.path(lost).unlink(missing_ok=True)
        for each in others:
            await each.hub.storage.fetch(CHECKSUM)
        others[0].path(BODY).unlink()

        async def waits_for(**options):
            return (await cluster_safety.check(first.hub, 0, **options))["waiting_for"]

        assert await waits_for() == ""
        lack = f"{others[0].name} lacks 1 file of the complete mirror"
        assert await waits_for(mirror=True) == lack
        assert await waits_for(mirror=True, leaving=[others[0].name]) == ""
        assert await waits_for(mirror=True, leaving=[first.name]) == lack
        others[1].path(BODY).unlink()  # only the leaving member has it
        assert "hub3 lacks 1 file" in await waits_for(mirror=True, leaving=[first.name])
        shutil.copy(first.path(BODY), others[1].path(BODY))
        shutil.copy(first.path(BODY), others[0].path(BODY))
        assert await waits_for(mirror=True) == ""


async def test_the_scrub_does_not_postpone_the_replacement_of_a_lost_file(hub, tmp_path):
    async with member(hub, tmp_path) as it:
        await cache_file(hub, BODY, is_fill=True)
        await it.run()
        it.reported.add(CHECKSUM)
        await it.run(LOST_AFTER_S)
        assert count_rows(hub) == 0
