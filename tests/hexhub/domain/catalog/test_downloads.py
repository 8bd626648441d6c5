"""Stored download totals shorten reads, and never change a count."""

import asyncio
import random
from datetime import timedelta

import msgspec
import pytest

from hexhub.domain.catalog import downloads
from hexhub.domain.core import budget
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import package_moves
from hexhub.schema import PUBLIC, Downloads, DownloadTotal, Release
from hexhub.services.usage import download_totals
from tests.hexhub.packages import package
from tests.hexhub.row_reads import rows_read

VERSIONS = ("1.0.0", "1.0.0-rc.1", "1.0.1")


@pytest.fixture
async def store(hub, mara):
    await hub.organization("acme", mara)
    for version in VERSIONS:
        assert (await mara.publish(package("core", version))).status == 201
    return hub.hub.store


def day(today, age):
    return (today - timedelta(days=age)).isoformat()


async def download_daily(store, today, days):
    for version in VERSIONS:
        counts = {(PUBLIC, "core", version, day(today, age)): 2 for age in range(days)}
        await store.transact(downloads.add, counts)


def rows(store, table):
    with store.view() as view:
        return list(view.scan(table))


def assert_counts_match_daily_rows(view, key, today):
    daily = list(view.scan(Downloads, *key))
    summary = downloads.summarize(view, *key, today=today)
    assert summary.before_today == sum(row.count for row in daily if row.day < str(today))
    expected = dict.fromkeys((day(today, age + 1) for age in range(downloads.RECENT_DAYS)), 0)
    for row in daily:
        if row.day in expected:
            expected[row.day] += row.count
    assert summary.recent == list(expected.values())


@pytest.mark.extended
@pytest.mark.parametrize("seed", range(3))
async def test_totals_agree_with_daily_rows_after_any_change(hub, store, seed, monkeypatch):
    monkeypatch.setattr(downloads, "UPDATE_ROWS_MAX", 7)
    monkeypatch.setattr(downloads, "UPDATE_RELEASES_MAX", 2)
    rng, today, totals_seen = random.Random(seed), hub.hub.now().date(), 0
    for _ in range(60):
        step, daily = rng.random(), rows(store, Downloads)
        if step < 0.45 or not daily:
            ages = rng.choices((-1, 0, 1, 2, 7, 8, 90, 91, 182, 183, 400), k=4)
            counts = {
                (PUBLIC, "core", rng.choice(VERSIONS), day(today, age)): rng.randrange(4)
                for age in ages
            }
            await store.transact(downloads.add, counts)
        elif step < 0.7:
            await download_totals.update(store, today)
        elif step < 0.8:
            today += timedelta(days=rng.choice((-5, 1, 1, 30, 200)))
        elif step < 0.9:
            await store.transact(downloads.delete_day, rng.choice(daily))
        else:
            await store.transact(downloads.move_day, rng.choice(daily), "acme")
        with store.view() as view:
            totals_seen += view.count(DownloadTotal)
            for key in (PUBLIC, "core"), ("acme", "core"), (PUBLIC, "core", "1.0.0"):
                assert_counts_match_daily_rows(view, key, today)
            release = view.get(Release, PUBLIC, "core", "1.0.0")
            daily = view.scan(Downloads, PUBLIC, "core", "1.0.0")
            assert downloads.including_today(view, release, today) == sum(r.count for r in daily)
    assert totals_seen


@pytest.mark.extended
async def test_pages_the_api_and_search_skip_old_days(hub, mara, store):
    today = hub.hub.now().date()
    await download_daily(store, today, 400)
    await download_totals.update(store, today)
    assert (await mara.publish(package("core", "2.0.0"))).status == 201
    with rows_read() as read:
        shown = (await mara.get("/api/packages/core")).value
        release = (await mara.get("/api/packages/core/releases/1.0.0")).value
        for path in ("/packages/core", "/packages/core?show=versions", "/packages?search=core"):
            assert (await mara.get(path, Accept="text/html")).status == 200
    assert shown["downloads"] == {"day": 6, "week": 42, "recent": 540, "all": 2394}
    assert release["downloads"] == 798
    assert 0 < read[Downloads] < 100


async def test_a_moved_day_is_added_to_downloads_in_the_target(hub, store):
    row = Downloads(repository=PUBLIC, package="core", version="1.0.0", day="2020-01-01", count=3)
    there = msgspec.structs.replace(row, repository="acme", count=4)
    await store.transact(lambda tx: (tx.put(row), tx.put(there)))
    await store.transact(downloads.move_day, row, "acme")
    assert rows(store, Downloads) == [msgspec.structs.replace(there, count=7)]


async def test_a_republished_version_does_not_inherit_a_total(hub, mara, store):
    today = hub.hub.now().date()
    await download_daily(store, today, 10)
    await download_totals.update(store, today)
    assert (await mara.delete("/api/packages/core/releases/1.0.1")).status == 204
    assert (await mara.publish(package("core", "1.0.1"))).status == 201
    await store.transact(downloads.add, {(PUBLIC, "core", "1.0.1", day(today, 1)): 5})
    assert (await mara.get("/api/packages/core/releases/1.0.1")).value["downloads"] == 5
    assert (await mara.get("/api/packages/core")).value["downloads"]["all"] == 36 + 5


async def test_the_task_rebuilds_a_total_after_a_late_write(hub, store):
    today = hub.hub.now().date()
    await download_daily(store, today, 10)
    async with hub.hub.tasks.running([download_totals.task(store, hub.hub.now)]):
        await hub.run_until_idle()
        assert sum(row.count for row in rows(store, DownloadTotal)) == 48
        await store.transact(downloads.add, {(PUBLIC, "core", "1.0.0", day(today, 5)): 1})
        await hub.run_until_idle()
        assert sum(row.count for row in rows(store, DownloadTotal)) == 49


async def test_a_move_in_batches_keeps_every_count(hub, mara, store, monkeypatch):
    monkeypatch.setattr(budget, "BATCH_SIZE", 20_000)
    today = hub.hub.now().date()
    await download_daily(store, today, 200)
    await download_totals.update(store, today)
    before = (await mara.get("/api/packages/core")).value["downloads"]
    operations = hub.hub.jobs.operations
    moving = asyncio.create_task(
        operations.run(package_moves.move, OPERATOR, PUBLIC, "core", "acme", hub.hub.now())
    )
    while not moving.done():
        await download_totals.update(store, today)
        await asyncio.wait([moving], timeout=0.005)
    await moving
    await download_totals.update(store, today)
    assert (await mara.get("/api/repos/acme/packages/core")).value["downloads"] == before
    assert [row.repository for row in rows(store, DownloadTotal)] == ["acme"] * len(VERSIONS)
