"""Missing and corrupt objects are detected, reported and repaired; degraded states clear."""

import asyncio
import hashlib
import json
from datetime import timedelta
from unittest.mock import AsyncMock, Mock

import pytest

from hexhub.errors import Unavailable
from hexhub.mirror.cache.coordinator import SingleNode
from hexhub.mirror.cache.fetch_coordinator import FetchRequest, ValidatedFile
from hexhub.mirror.client.response_body import Fetched
from hexhub.node.background import storage_tasks
from hexhub.runtime.task_runner import Task
from hexhub.services.integrity import storage_integrity
from hexhub.storage.disk import disk_reserve
from hexhub.storage.s3 import retries, storage as s3
from hexhub.timings import Timings
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import package
from tests.hexhub.storage import buckets
from tests.hexhub.storage.maintenance import (
    cache_file,
    doctor,
    metric,
    path_of,
    plant,
    publish,
    run_task,
    storage_checks_only as storage_checks_only,
)
from tests.hexhub.storage.peer_nodes import storage_nodes
from tests.hexhub.storage.s3_settings import settings
from tests.support import members
from tests.support.clock import ManualClock
from tests.support.polling import eventually

TARBALL = "/tarballs/oak-1.0.0.tar"


async def test_verify_reports_missing_and_corrupt_objects(tmp_path):
    folder = tmp_path / "data/storage"
    async with operated(tmp_path) as node:
        acorn, birch = await publish(node.hub, "acorn"), await publish(node.hub, "birch")
        assert (await node("storage", "verify", "--deep")).code == 0
        path_of(folder, acorn).write_bytes(acorn[::-1])
        assert (await node("storage", "verify")).code == 0
        path_of(folder, birch).unlink()

        output = await node("storage", "verify", "--deep", "--repair", "--json")

        assert output.code == 7
        found = {each["problem"]: each["used_by"] for each in json.loads(output.out)["damaged"]}
        assert found == {
            "corrupt": ["hexpm/acorn 1.0.0 tarball"],
            "missing": ["hexpm/birch 1.0.0 tarball"],
        }
        assert "bad: 1 missing, 1 corrupt" in await doctor(node)
        plant(folder, acorn)
        plant(folder, birch)
        assert (await node("storage", "verify")).out == "2 checked, 0 repaired, 0 damaged\n"
        assert await metric(node.hub, "hexhub_storage_damaged") == 0


async def test_failed_download_raises_the_alarm_until_the_object_returns_or_is_unused(hub, mara):
    folder, body = hub.folder / "data/storage", package("oak")
    await mara.publish(body)
    path_of(folder, body).unlink()
    assert (await mara.get(TARBALL)).status == 503
    health = (await mara.get("/health")).value["parts"]["storage"]
    assert (health["ok"], health["damaged"], health["missing"]) == (False, 1, 1)

    plant(folder, body)
    await run_task(hub, "storage_probe")
    assert await metric(hub, "hexhub_storage_missing") == 0

    path_of(folder, body).unlink()
    await run_task(hub, "storage_scrub")
    assert await metric(hub, "hexhub_storage_missing") == 1
    assert (await mara.delete("/api/packages/oak/releases/1.0.0")).status == 204
    await run_task(hub, "storage_repair")
    assert await metric(hub, "hexhub_storage_missing") == 0


async def test_scrub_hashes_every_object_within_its_period(hub):
    for name in ("acorn", "birch", "cedar"):
        path_of(hub.folder / "data/storage", await publish(hub, name)).write_bytes(b"corrupt")
    for days, damaged in (("0", 0), ("1", 3)):
        for _ in range(5):
            hub.clock.ahead += timedelta(hours=5)
            await run_task(hub, "storage_scrub", HEXHUB_SCRUB_DAYS=days)
        assert hub.hub.storage.damaged == damaged


async def test_bucket_outage_clears_without_traffic_and_cache_repairs_bucket(
    tmp_path, s3_server, monkeypatch
):
    monkeypatch.setattr(retries, "TRIES", 1)
    bucket = await buckets.make_bucket(s3_server)
    async with (
        buckets.faulty(s3_server) as (address, faults),
        operated(tmp_path, **settings(address, bucket.name, "hybrid")) as node,
    ):
        hub, mara = node.hub, await node.hub.user("mara")
        body = await publish(hub, "acorn")
        for failed_write in (False, True):
            faults.down = True
            if failed_write:
                assert (await mara.publish(package("birch"))).status == 503
            hub.clock.advance(s3.PROBE_INTERVAL_S + 0.1)
            await run_task(hub, "storage_probe")
            assert await metric(hub, "hexhub_storage_writable") == 0
            assert (await node("storage", "verify")).code == 6
            faults.down = False
            hub.clock.advance(s3.PROBE_INTERVAL_S + 0.1)
            await run_task(hub, "storage_probe")
            assert faults.seen[-1][0] in (("PUT",) if failed_write else ("GET", "HEAD"))
            assert await metric(hub, "hexhub_storage_writable") == 1
            assert (await mara.get("/health/ready")).status == 200

        await hub.hub.storage.bucket.erase(hashlib.sha256(body).digest())
        assert (await node("storage", "verify")).code == 7
        assert "1 repaired, 0 damaged" in (await node("storage", "verify", "--repair")).out
        assert (await node("storage", "verify", "--deep")).code == 0


async def test_hybrid_cache_never_evicts_the_only_copy(tmp_path, s3_server):
    folder, bucket = tmp_path / "data/storage", await buckets.make_bucket(s3_server)
    async with operated(tmp_path) as node:
        unmigrated = await publish(node.hub, "acorn")
    plant(folder, bytes(2 << 20))  # unreferenced, and larger than the cache

    hybrid = settings(s3_server, bucket.name, "hybrid") | {"hexhub_s3_cache_size": "1M"}
    async with operated(tmp_path, **hybrid) as node:
        assert (await node("storage", "verify")).code == 7
        assert list(folder.glob("??/*")) == [path_of(folder, unmigrated)]

        assert "1 repaired, 0 damaged" in (await node("storage", "verify", "--repair")).out
        assert (await node("storage", "verify", "--deep")).code == 0
        node.hub.hub.storage.size_max = 0
        await publish(node.hub, "birch")
        assert not list(folder.glob("??/*"))


async def test_hybrid_cache_retains_the_objects_of_a_replaced_hub(tmp_path, s3_server):
    folder, bucket = tmp_path / "data/storage", await buckets.make_bucket(s3_server)
    plant(folder, b"only the replaced hub references this")
    before = list(folder.glob("??/*"))
    (replaced := tmp_path / "data/replaced-1").mkdir()
    async with operated(tmp_path, **settings(s3_server, bucket.name, "hybrid")) as node:
        node.hub.hub.storage.size_max = 0
        assert (await node("storage", "verify")).code == 0
        assert list(folder.glob("??/*")) == before

        replaced.rmdir()
        assert (await node("storage", "verify")).code == 0
        assert not list(folder.glob("??/*"))


async def test_hybrid_cache_retains_an_object_that_the_bucket_lost(tmp_path, s3_server):
    folder, bucket = tmp_path / "data/storage", await buckets.make_bucket(s3_server)
    async with operated(tmp_path, **settings(s3_server, bucket.name, "hybrid")) as node:
        storage, lost = node.hub.hub.storage, await publish(node.hub, "acorn")
        await storage.bucket.erase(hashlib.sha256(lost).digest())
        assert (await node("storage", "verify")).code == 7
        storage.size_max = 0
        await publish(node.hub, "birch")

        assert "1 repaired, 0 damaged" in (await node("storage", "verify", "--repair")).out
        assert (await node("storage", "verify")).code == 0
        assert not list(folder.glob("??/*"))


async def test_known_outage_does_not_wait_for_the_bucket(s3_server, monkeypatch):
    clock = ManualClock(Timings(s3_outage_wait_s=0))
    storage = await s3.S3Storage.connect(await buckets.make_bucket(s3_server), clock)
    monkeypatch.setattr(storage, "_head", lambda _: asyncio.Event().wait())
    storage.connection.last_error = "EndpointConnectionError"
    with pytest.raises(Unavailable):
        await storage.open(bytes(32))
    await storage.close()


async def cache_and_lose(pair, *paths):
    """Cache files of the upstream, then delete their objects and every copy in memory."""
    hub = pair.hub.hub
    await pair.publish("oak", "1.0.0")
    for path in paths:
        assert (await pair.get(path)).status == 200
    await eventually(lambda: not hub.mirror.cache.under_way)
    await hub.mirror.index.flush()
    for row in hub.mirror.index.all():
        await hub.storage.erase(row.checksum)
    hub.files.small_blobs.__init__()
    hub.mirror.verified._decoded.clear()
    hub.mirror.verified._lists.clear()


@pytest.mark.parametrize("age_s", [0, 90])
async def test_lost_mirror_objects_are_refetched_although_a_peer_vouches(pair, age_s):
    paths = ("/packages/oak", TARBALL, "/names", "/versions")
    await cache_and_lose(pair, *paths)
    mirror = pair.hub.hub.mirror
    rows = {row.path: row for row in mirror.index.all()}

    class Peer(SingleNode):
        async def fetch(self, path, newer_than):
            return ValidatedFile(rows[path], mirror.now())

    mirror.cache.peers.coordinator = Peer()
    pair.hub.clock.ahead = timedelta(seconds=age_s)
    for path in paths:
        assert (await pair.get(path)).status == 200, path
    await eventually(lambda: not mirror.cache.under_way)
    assert await pair.hub.hub.storage.missing(row.checksum for row in rows.values()) == []
    assert pair.hub.hub.storage.damaged == 0


@pytest.mark.parametrize("fault", ["404", "503"])
async def test_lost_mirror_object_is_503_when_the_upstream_cannot_supply_it(pair, fault):
    await cache_and_lose(pair, TARBALL, "/names")
    pair.between.fault = fault
    with pytest.raises(Unavailable):
        await pair.hub.hub.mirror.fetch_for_peer(FetchRequest("packages/oak", None))
    for path in (TARBALL, "/packages/oak", "/repo/packages/oak", "/names") * 2:
        assert (await pair.get(path)).status == 503, path


async def test_importing_a_cached_file_restores_its_lost_object(pair):
    await cache_and_lose(pair, TARBALL)
    mirror = pair.hub.hub.mirror
    fetched = Fetched.small((await pair.author.get(TARBALL)).body, None)
    await mirror.cache.storer.import_file(
        TARBALL[1:], mirror.verified.tarball, fetched, mirror.now()
    )
    assert await pair.hub.hub.storage.missing([fetched.checksum]) == []


async def test_scrub_repairs_from_the_upstream(pair):
    await cache_and_lose(pair, TARBALL, "/names", "/api/packages/oak")
    await pair.publish("oak", "1.1.0")
    await run_task(pair.hub, "storage_scrub")
    assert pair.hub.hub.storage.damaged == 0
    report = storage_integrity.IntegrityReport()
    await pair.hub.hub.files.integrity.verify(report, deep=True, repair=False)
    assert (report.checked, report.damaged) == (4, [])


@pytest.mark.parametrize("site", ["repo", "api", "builds"])
async def test_upstream_probe_closes_the_circuit_but_respects_retry_after(pair, site):
    circuit = pair.hub.hub.mirror.upstream.circuits[site]
    await run_task(pair.hub, "upstream_probe")
    circuit.open("status 429", 200)
    await run_task(pair.hub, "upstream_probe")
    assert pair.between.total == 0

    pair.hub.clock.ahead = timedelta(seconds=201)
    pair.between.fault = "503"
    await run_task(pair.hub, "upstream_probe")
    assert circuit.state != "closed"
    pair.between.fault = None
    await run_task(pair.hub, "upstream_probe")
    assert circuit.state == "closed"


@pytest.mark.release
def test_verify_repairs_from_a_peer(tmp_path):
    cluster = members.start(tmp_path, 3)
    try:
        cluster.wait_until_healthy()
        node = cluster.leader
        node.create_user("mara")
        node.must_publish(package("oak"), node.create_key("mara", "api"))
        path = path_of(tmp_path / node.name / "data/storage", package("oak"))
        path.write_bytes(b"corrupt")
        assert "0 damaged" in node.command("storage", "verify", "--deep", "--repair")
        assert path.read_bytes() == package("oak")
    finally:
        cluster.stop()


@pytest.mark.parametrize(("is_queued", "repaired"), [(True, 0), (False, 1)])
async def test_an_object_that_awaits_replication_is_not_damaged(hub, tmp_path, is_queued, repaired):
    body = await publish(hub, "acorn")
    async with storage_nodes(tmp_path, 2) as (here, peer):
        plant(peer.folder / "storage", body)
        checksum = hashlib.sha256(body).digest()
        if is_queued:
            here.storage.queue.wanted[checksum] = None

        await storage_integrity.StorageIntegrity(
            hub.hub.node, here.storage, AsyncMock(), hub.hub.now
        ).scrub(0)

        assert (here.holds(checksum), here.storage.repaired) == (True, repaired)


async def test_a_refused_copy_of_a_peers_cached_file_is_not_damage(hub, tmp_path, monkeypatch):
    hosted = await publish(hub, "acorn")
    cached, lost = await cache_file(hub, b"cached"), await cache_file(hub, b"lost")
    async with storage_nodes(tmp_path, 2) as (here, peer):
        for body in (hosted, cached):
            plant(peer.folder / "storage", body)
        integrity = storage_integrity.StorageIntegrity(
            hub.hub.node, here.storage, AsyncMock(), hub.hub.now
        )
        await integrity.verify(storage_integrity.IntegrityReport(), deep=False, repair=False)
        assert here.storage.damaged == 3

        monkeypatch.setattr(disk_reserve, "free_bytes", lambda folder: 0)
        here.clock.advance(disk_reserve.MEASUREMENT_S)
        await integrity.scrub(0)
        report = storage_integrity.IntegrityReport()
        await integrity.verify(report, deep=False, repair=True)

        expected = {hashlib.sha256(body).hexdigest() for body in (hosted, lost)}
        assert ({each.object for each in report.damaged}, here.storage.damaged) == (expected, 2)


async def test_only_failed_tasks_are_woken_when_the_storage_recovers(hub, monkeypatch):
    tasks = {
        each.name: each for each in storage_tasks.configured(hub.hub, Mock(data_dir=hub.folder))
    }
    await hub.hub.tasks.run_once(Task("storage_scrub", AsyncMock(side_effect=OSError), None))
    await hub.hub.tasks.run_once(tasks["storage_repair"])
    for writable, is_woken in ((True, False), (False, False), (True, True)):
        monkeypatch.setattr(hub.hub.storage, "writable", AsyncMock(return_value=writable))
        await tasks["storage_probe"].step()
        assert tasks["storage_scrub"].wake.is_set() == is_woken
    assert not tasks["storage_repair"].wake.is_set()
