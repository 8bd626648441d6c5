"""Storage that is not the recorded location and lacks the releases accepts no publish or backup."""

import asyncio
import shutil

import pytest

from hexhub.backup.archive import read
from hexhub.errors import Unavailable
from hexhub.schema import CachedFile
from hexhub.storage.backends import backend_of
from hexhub.storage.peers.inventory import Inventory
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import package
from tests.hexhub.storage.clusters import bucket_settings
from tests.hexhub.storage.maintenance import (
    doctor,
    publish,
    run_task,
    storage_checks_only as storage_checks_only,
)
from tests.hexhub.storage.object_io import put
from tests.support.polling import eventually


async def fill(folder, *names, **settings):
    async with operated(folder, **settings) as node:
        for name in names:
            node.hub.clock.advance(2)
            await publish(node.hub, name)
        await run_task(node.hub, "storage_ownership")


async def assert_detached(node, *locations):
    refused = await (await node.hub.user("mara")).publish(package("refused"))
    assert refused.status == 503
    assert (await node.hub.nobody.get("/health/ready")).value["status"] == "storage detached"
    public = refused.body + (await node.hub.nobody.get("/health")).body
    await node.hub.user("root", password="correct horse battery", admin=True)
    browser = Browser(node.hub)
    await browser.sign_in("root", "correct horse battery")
    page = (await browser.get("/admin/storage")).text
    assert "The storage is detached" in page
    report = await doctor(node)
    assert "`hexhub storage claim`" in report
    for location in map(str, locations):
        assert location in report
        assert location in page
        assert location.encode() not in public


async def test_the_default_directory_is_detached_until_it_is_claimed(tmp_path):
    await fill(tmp_path, "acorn", storage_path=str(tmp_path / "volume"))
    async with operated(tmp_path) as node:
        await assert_detached(node, tmp_path / "volume", tmp_path / "data/storage")
        assert "lacks this hub's releases" in (await node("takeover", "--dry-run")).out
        assert (await node("storage", "claim")).code == 0
    await fill(tmp_path, "birch")


async def test_another_hubs_storage_is_detached_and_left_unchanged(tmp_path):
    other = tmp_path / "other"
    await fill(tmp_path / "a", "acorn")
    await fill(tmp_path / "b", "birch", storage_path=str(other))
    before = set(other.rglob("*"))
    async with operated(tmp_path / "a", storage_path=str(other)) as node:
        await assert_detached(node, other)
    assert set(other.rglob("*")) == before


async def test_a_copy_is_accepted_and_the_outdated_original_is_detached(tmp_path, monkeypatch):
    monkeypatch.setattr("hexhub.node.wiring.storage_attachment.SAMPLE_SIZE", 1)
    old, new = tmp_path / "old", tmp_path / "new"
    await fill(tmp_path, "acorn", storage_path=str(old))
    shutil.copytree(old, new)
    await fill(tmp_path, "birch", "cedar", storage_path=str(new))
    async with operated(tmp_path, storage_path=str(old)) as node:
        await assert_detached(node, old, new)


async def test_lost_objects_do_not_detach_the_recorded_location(tmp_path):
    await fill(tmp_path, "acorn")
    shutil.rmtree(tmp_path / "data/storage")
    await fill(tmp_path, "birch")


async def test_an_incomplete_sample_is_no_verdict(tmp_path, monkeypatch):
    async def fail(checksums):
        raise Unavailable("no response")

    await fill(tmp_path, "acorn")
    moved = shutil.move(tmp_path / "data/storage", tmp_path / "moved")
    settings = {"storage_path": str(moved), "hexhub_backup_dir": str(tmp_path / "backups")}
    async with operated(tmp_path, **settings) as node:
        mara = await node.hub.user("mara")
        with monkeypatch.context() as outage:
            outage.setattr(backend_of(node.hub.hub.storage), "missing", fail)
            assert (await mara.publish(package("birch"))).status == 503
            assert "the new location is unavailable" in (await node("backup", "run")).err
            assert not node.hub.hub.files.collector.ownership.status.detached
        assert (await mara.publish(package("birch"))).status == 201


async def test_an_unmigrated_bucket_does_not_displace_the_full_backup(tmp_path, s3_server):
    backups, file = tmp_path / "backups", tmp_path / "manual.tar.gz"
    settings = {"hexhub_backup_dir": str(backups), "hexhub_backup_keep": "1"}
    await fill(tmp_path, "acorn")
    async with operated(tmp_path, **settings) as node:
        assert (await node("backup", "run")).code == 0
    before = list(backups.glob("hexhub-*"))
    async with operated(tmp_path, **settings, **await bucket_settings(s3_server)) as node:
        node.hub.clock.advance(60)
        refused = await node("backup", "run")
        assert (refused.code, "lacks this hub's releases" in refused.err) == (5, True)
        manual = await node("backup", "create", str(file), "--without-secrets", "--tables-only")
        assert (manual.code, len(read.verify(file).manifest.missing)) == (10, 1)
    assert list(backups.glob("hexhub-*")) == before


async def check_ownership(members):
    for member in members:
        await eventually(lambda member=member: member.hub.node.status().quorum)
        await member.hub.store.barrier()
        await member.hub.files.collector.ownership.task().step()


@pytest.mark.parametrize(
    ("kind", "mistake"),
    [
        ("s3", {"s3_bucket_path": "hbu"}),
        ("hybrid", {"s3_bucket_path": "hbu"}),
        ("s3", {"storage_type": "local"}),
        ("local", {"storage_type": "s3"}),
    ],
)
async def test_a_cluster_is_detached_until_one_member_claims(cluster, s3_server, kind, mistake):
    settings = await bucket_settings(s3_server, kind)
    members = await cluster.form(settings, settings)
    await cluster.publish(members[0])
    await cluster.assert_served_by(*members)
    await cluster.established(*members)
    await check_ownership(members)

    await asyncio.gather(*(member.stop() for member in members))
    await asyncio.gather(*(member.start(**mistake) for member in members))
    await check_ownership(members)
    for member in members:
        await member.reports("verified")
        assert (await member.health("ready")).value["status"] == "storage detached"
        assert (await cluster.try_publish(member)).status == 503

    await members[0].hub.files.collector.ownership.claim()
    await check_ownership(members)
    for member in members:
        await cluster.publish(member)


@pytest.mark.release
async def test_peers_refill_a_new_directory(cluster, tmp_path):
    first, second = members = await cluster.form({}, {})
    await cluster.publish(first)
    await check_ownership(members)
    await second.restart(storage_path=str(tmp_path / "new"))
    await check_ownership(members)
    await cluster.publish(second)
    await cluster.assert_served_by(second)


@pytest.mark.release
@pytest.mark.parametrize("remedy", ["the voter responds", "claim"])
async def test_a_new_directory_waits_for_a_voter_with_the_releases(
    cluster, tmp_path, monkeypatch, remedy
):
    async def no_response(*_):
        return {}

    first, second = members = await cluster.form({}, {})
    await cluster.publish(first)
    await check_ownership(members)
    with monkeypatch.context() as outage:
        outage.setattr(Inventory, "missing_on", no_response)
        await second.restart(storage_path=str(tmp_path / "new"))
        await check_ownership(members)
        ownership = second.hub.files.collector.ownership
        assert "start the other voters" in ownership.status.problem
        assert (await cluster.try_publish(second)).status == 503
        if remedy == "claim":
            assert not (await ownership.claim()).detached
    await cluster.publish(second)


async def test_a_detached_member_among_correct_ones_reports_the_mismatch(cluster, s3_server):
    settings = await bucket_settings(s3_server)
    first, second = members = await cluster.form(settings, settings)
    await cluster.publish(first)
    await cluster.established(*members)
    await second.restart(s3_bucket_path="hbu")
    await second.reports("mismatch")
    await check_ownership(members)
    assert (await second.health("ready")).value["status"] == "storage mismatch"


@pytest.mark.release
@pytest.mark.parametrize("mistake", ["mistyped", "unmounted"])
async def test_directories_are_detached_if_no_voter_has_the_releases(
    cluster, tmp_path, monkeypatch, mistake
):
    async def no_response(*_):
        return {}

    async def detached():
        await check_ownership(members)
        return [each.hub.files.collector.ownership.status.detached for each in members]

    members = await cluster.form(*({"storage_path": str(tmp_path / name)} for name in "ab"))
    await cluster.publish(members[0])
    await check_ownership(members)
    await asyncio.gather(*(member.stop() for member in members))
    for member in members:
        if mistake == "mistyped":
            member.settings["storage_path"] += "x"
        else:
            shutil.rmtree(member.settings["storage_path"])

    with monkeypatch.context() as outage:
        outage.setattr(Inventory, "missing_on", no_response)
        await asyncio.gather(*(member.start() for member in members))
        if mistake == "mistyped":
            assert await detached() == [True, True]
            assert (await cluster.try_publish(members[0])).status == 503
        else:  # the recorded location may be a replaced disk
            assert sorted(await detached()) == [False, True]
            for member in members:  # an object and markers must not confirm the directory
                assert (await cluster.try_publish(member)).status == 503
    assert await detached() == [True, True]
    with monkeypatch.context() as outage:
        outage.setattr(Inventory, "missing_on", no_response)
        for member in members:
            assert (await cluster.try_publish(member)).status == 503

    await members[0].hub.files.collector.ownership.claim()
    assert await detached() == [False, False]
    await cluster.publish(members[1])


async def test_the_storage_of_an_offline_mirror_is_detached_without_its_tarballs(tmp_path):
    async with operated(tmp_path, offline="true") as node:
        hub = node.hub.hub
        checksum = await put(hub.storage, hub.files.spool, b"oak")
        row = CachedFile(
            path="tarballs/oak-1.0.0.tar",
            checksum=checksum,
            size=3,
            upstream="",
            fetched_at=hub.now(),
        )
        await hub.store.transact(lambda tx: tx.put(row))
        await run_task(node.hub, "storage_ownership")
    async with operated(tmp_path, offline="true", storage_path=str(tmp_path / "wrong")) as node:
        await assert_detached(node, tmp_path / "wrong")
