"""A node fetches its missing objects in the background."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from unittest.mock import patch

import pytest

from cluster import Node, NodeSettings, Store, Transaction
from hexhub.derived import table_scans
from hexhub.derived.hosted_objects import HostedObjects
from hexhub.domain.core import objects
from hexhub.domain.operations import cached_files
from hexhub.errors import StorageFull
from hexhub.runtime import burst
from hexhub.runtime.task_runner import TaskRunner
from hexhub.schema import CachedFile, CachedFileUse, ProjectLock, Release, StagedRelease, schema
from hexhub.storage.copying import backfill
from hexhub.storage.copying.backfill import Backfill, Backlog
from hexhub.storage.disk import disk_reserve
from tests.hexhub.storage.maintenance import cache_file, publish
from tests.hexhub.storage.peer_nodes import StorageNode, storage_nodes
from tests.support.polling import eventually

CONTENT = b"an object"
NAME = hashlib.sha256(CONTENT).digest()


def _point(tx: Transaction, checksum: bytes, read_ahead_at=None) -> None:
    then = datetime(2026, 1, 1, tzinfo=UTC)
    tx.put(
        CachedFile(
            path=checksum.hex(),
            checksum=checksum,
            size=1,
            upstream="u",
            fetched_at=then,
            read_ahead_at=read_ahead_at,
        )
    )


@asynccontextmanager
async def _catching_up(node: StorageNode, store: Store) -> AsyncIterator[TaskRunner]:
    runner = TaskRunner(clock=node.clock)
    async with runner.running([_backfill(node, store).task()]):
        yield runner


@asynccontextmanager
async def _tables(folder: Path) -> AsyncIterator[Store]:
    node = await Node.open(NodeSettings(name="n", directory=folder / "tables"), schema)
    try:
        yield node.store
    finally:
        await node.close()


async def _until_held(node: StorageNode) -> None:
    await eventually(lambda: node.holds(NAME) and not node.storage.behind)


async def test_missing_objects_are_fetched_at_startup(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 2) as (one, two), _tables(tmp_path) as store:
        await one.storage.keep(one.spooled(CONTENT))
        await store.transact(_point, NAME)
        async with _catching_up(two, store):
            await _until_held(two)


async def test_a_newly_referenced_object_is_fetched(tmp_path: Path) -> None:
    async with (
        storage_nodes(tmp_path, 2) as (one, two),
        _tables(tmp_path) as store,
        _catching_up(two, store) as runner,
    ):
        await runner.run_until_idle()
        await one.storage.keep(one.spooled(CONTENT))
        await store.transact(_point, NAME)
        await runner.run_until_idle()
        assert two.holds(NAME)
        assert not two.storage.behind


async def test_an_unavailable_object_is_counted_and_fetched_later(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 2) as (one, two), _tables(tmp_path) as store:
        await store.transact(_point, NAME)
        async with _catching_up(two, store):
            await eventually(lambda: two.storage.behind == 1)
            await one.storage.keep(one.spooled(CONTENT))
            await _until_held(two)


async def test_continuous_writes_do_not_postpone_the_full_comparison(tmp_path):
    async with storage_nodes(tmp_path, 2) as (one, two), _tables(tmp_path) as store:
        await one.storage.keep(one.spooled(CONTENT))
        await store.transact(_point, NAME)
        task = _backfill(two, store).task()
        async with task.resources():
            await task.step()
            await two.storage.erase(NAME)
            for content in (b"second", b"third"):
                assert not two.holds(NAME)
                two.clock.advance(0.6 * backfill.FULL_SCAN_INTERVAL_S)
                await one.storage.keep(one.spooled(content))
                await store.transact(_point, hashlib.sha256(content).digest())
                await task.step()
        assert two.holds(NAME)


@pytest.mark.parametrize("cause", ["limit", "end", "backlog", "prefetch", "read-ahead"])
async def test_copies_of_mirrored_files_yield_to_a_burst(tmp_path, cause):
    async with storage_nodes(tmp_path, 2) as (one, two), _tables(tmp_path) as store:
        load = burst.Burst(two.clock)
        work = _backfill(two, store, backfill.Deferral(load, objects.needs_prompt_copies))
        task = work.task()
        await task.step()
        load.count(burst.REQUESTS_MIN)
        await one.storage.keep(one.spooled(CONTENT))
        await store.transact(_point, NAME)
        store.notify_subscribers()
        waiting = asyncio.create_task(task.wait_until_ready())
        assert not (await asyncio.wait([waiting], timeout=0.05))[0]

        if cause == "limit":
            two.clock.advance(backfill.DEFERRED_MAX_S)
        elif cause == "end":
            load.count(-burst.REQUESTS_MIN)
            two.clock.advance(burst.LASTS_S)
        elif cause == "backlog":
            assert (await work.backlog()).missing == 1
        elif cause == "prefetch":
            await store.transact(_mark_prefetched)
        else:
            await store.transact(_point, NAME, datetime(2026, 1, 1, tzinfo=UTC))
        await asyncio.wait_for(waiting, backfill.DEFERRED_MAX_S / 2)
        await task.step()
        assert two.holds(NAME)


def test_hosted_releases_and_lock_files_need_prompt_copies():
    tables = (Release, StagedRelease, ProjectLock, CachedFileUse)
    found = [objects.needs_prompt_copies(None, each, ()) for each in tables]
    assert found == [True, True, True, False]


def _mark_prefetched(tx: Transaction) -> None:
    cached_files.mark_prefetched(tx, "hexpm", ["tarballs/pine-1.0.0.tar"])


def _backfill(node: StorageNode, store: Store, deferral=None) -> Backfill:
    referenced = partial(table_scans.referenced_objects, settle_s=0)
    return Backfill(
        node.storage,
        store,
        objects.REFERENCING_TABLES,
        objects.checksums_of,
        referenced,
        node.clock,
        deferral,
    )


async def test_the_count_is_unknown_before_the_first_scan_and_after_a_snapshot(tmp_path):
    async with storage_nodes(tmp_path, 2) as (_, two), _tables(tmp_path) as store:
        work = _backfill(two, store)
        for _ in range(2):
            assert (await work.backlog(), two.storage.behind) == (Backlog(), 1)
            await work.task().step()
            index = store.applied
            assert await work.backlog() == Backlog(missing=0, index=index, complete_index=index)
            assert two.storage.behind == 0
            store.invalidate_all(index)
            store.notify_subscribers()


async def test_a_snapshot_during_a_scan_leaves_the_count_unknown(tmp_path):
    async def interrupted(store: Store) -> list[bytes]:
        store.invalidate_all(store.applied)
        store.notify_subscribers()
        return []

    async with storage_nodes(tmp_path, 2) as (_, two), _tables(tmp_path) as store:
        work = Backfill(two.storage, store, (), objects.checksums_of, interrupted, two.clock)
        await work.task().step()
        assert await work.backlog() == Backlog()


async def test_a_new_reference_is_counted_before_the_backfill_runs(tmp_path):
    async with storage_nodes(tmp_path, 2) as (one, two), _tables(tmp_path) as store:
        has, lacks = _backfill(one, store), _backfill(two, store)
        await has.task().step()
        await lacks.task().step()
        before = (await lacks.backlog()).complete_index
        await one.storage.keep(one.spooled(CONTENT))
        await store.transact(_point, NAME)
        index = store.applied
        assert (one.storage.behind, two.storage.behind) == (0, 1)
        assert await lacks.backlog() == Backlog(missing=1, index=index, complete_index=before)
        await lacks.task().step()
        assert await lacks.backlog() == Backlog(missing=0, index=index, complete_index=index)


async def test_a_damaged_object_is_counted(tmp_path):
    async with storage_nodes(tmp_path, 2) as (_, two), _tables(tmp_path) as store:
        work = _backfill(two, store)
        await work.task().step()
        two.storage.damage.record(NAME, "corrupt")
        assert await work.backlog() == Backlog(missing=1, index=store.applied)


async def test_the_count_of_a_promoted_replica_is_unknown_until_its_scan(tmp_path):
    async with storage_nodes(tmp_path, 2) as (_, two), _tables(tmp_path) as store:
        work = _backfill(two, store)
        await work.task().step()
        two.role = "replica"
        await store.transact(_point, NAME)
        cached = await work.backlog()
        assert (cached.missing, cached.on_demand, two.storage.behind) == (0, True, 0)
        two.role = "follower"
        assert (await work.backlog(), two.storage.behind) == (Backlog(), 1)
        await work.task().step()
        assert (await work.backlog()).missing == 1


async def test_a_full_disk_fails_the_task_until_space_is_freed(tmp_path):
    async with storage_nodes(tmp_path, 2) as (one, two), _tables(tmp_path) as store:
        await one.storage.keep(one.spooled(CONTENT))
        await store.transact(_point, NAME)
        task = _backfill(two, store).task()
        with patch.object(disk_reserve, "free_bytes", return_value=0):
            for _ in range(2):
                with pytest.raises(StorageFull):
                    await task.step()
        assert two.storage.behind == 1
        await task.step()
        assert two.holds(NAME)


async def test_a_nearly_full_member_copies_only_the_hosted_objects(tmp_path):
    async with storage_nodes(tmp_path, 2) as (one, two), _tables(tmp_path) as store:
        objects = [one.spooled(bytes([number])) for number in range(12)]
        for each in objects:
            await one.storage.keep(each)
            await store.transact(_point, each.checksum)
        two.hosted.add(max(each.checksum for each in objects))
        with (
            patch.object(disk_reserve, "free_bytes", return_value=2 * disk_reserve.HEADROOM),
            pytest.raises(StorageFull, match="caching is paused"),
        ):
            await _backfill(two, store).task().step()
        assert {each.checksum for each in objects if two.holds(each.checksum)} == two.hosted


async def test_the_hosted_objects_follow_the_releases(hub):
    hosted = HostedObjects(hub.hub.store)
    await cache_file(hub, CONTENT)
    assert await hosted.read() == set()
    body = await publish(hub, "acorn")
    assert await hosted.read() == {hashlib.sha256(body).digest()}


async def test_objects_requested_for_a_role_change_are_fetched_in_batches(tmp_path):
    async with storage_nodes(tmp_path, 2) as (one, two), _tables(tmp_path) as store:
        two.role = "replica"
        await one.storage.keep(one.spooled(CONTENT))
        await one.storage.inventory.missing_on([two.name], [NAME], fetch=True)
        with patch.object(two.storage, "fetch", side_effect=AssertionError):
            await _backfill(two, store).task().step()
        assert two.holds(NAME)


async def test_a_long_backlog_starts_with_the_hosted_objects(tmp_path):
    async with storage_nodes(tmp_path, 2) as (_, two), _tables(tmp_path) as store:
        checksums = [bytes([number]) * 32 for number in range(2 * backfill.BATCH)]
        await store.transact(lambda tx: [_point(tx, each) for each in checksums])
        two.hosted.update(checksums[-3:])
        with (
            patch.object(two.storage, "fetch_batch") as fetch,
            patch.object(backfill, "CONCURRENCY", 1),
        ):
            await _backfill(two, store).task().step()
        assert set(fetch.call_args_list[0].args[0][:3]) == two.hosted
