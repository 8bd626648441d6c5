"""The answer to whether clients can download equals the result of a real download."""

import asyncio
import errno
import hashlib
import os
import threading
from contextlib import AsyncExitStack, suppress
from types import SimpleNamespace

import pytest
from aiohttp import ClientError

from hexhub.errors import Unavailable
from hexhub.node.background import download_check
from hexhub.storage.backends import backend_of, cache_usage, layers_of
from hexhub.storage.disk import disk_reserve, local
from hexhub.timings import Timings
from tests.hexhub import hubs
from tests.hexhub.packages import package
from tests.hexhub.storage import buckets
from tests.hexhub.storage.maintenance import cache_file, find_task, path_of, publish, run_task
from tests.hexhub.storage.s3_settings import settings
from tests.support.polling import eventually

STORAGES = ("local", "s3", "hybrid", "replica of local", "replica of s3")
FAULTS = ("none", "unreadable", "detached", "hanging", "listing but not reading", "full")
PERIOD_S = download_check.INTERVAL_S + Timings().health_probe_s
STEPS_PER_MINUTE = int(60 // PERIOD_S)


async def answer_after(steps, client, task):
    """Return the service state after some runs of the check."""
    for _ in range(steps):
        with suppress(Unavailable):
            await task.step()
    await client.hub.checks.measure_readiness()
    return client.hub.findings.service()


async def downloads(client, name, content, timeout_s):
    """Request a tarball that is in no cache."""
    checksum = hashlib.sha256(content).digest()
    client.hub.files.small_blobs.discard(checksum)
    if cache := layers_of(client.hub.storage).bucket_cache:
        await cache.local.erase(checksum)
    with suppress(TimeoutError, ClientError):
        async with asyncio.timeout(timeout_s):
            response = await client.nobody.get(f"/repo/tarballs/{name}-1.0.0.tar")
            return (response.status, response.body) == (200, content)
    return False


def break_files(monkeypatch, folder, fail):
    """File modes would not stop root."""
    stat = local._stat_readable

    def read(path):
        if path.is_relative_to(folder):
            fail()
        return stat(path)

    monkeypatch.setattr(local, "_stat_readable", read)


def raising(code):
    def fail():
        raise OSError(code, "injected")

    return fail


async def break_disk(fault, voter, monkeypatch, stack):
    folder = backend_of(voter.hub.storage).folder
    if fault == "detached":
        folder.rename(folder.with_name("unmounted"))
        folder.mkdir()
        await run_task(voter.client, "storage_ownership")
    elif fault == "hanging":
        stack.callback((released := threading.Event()).set)
        break_files(monkeypatch, folder, released.wait)
    elif fault in ("unreadable", "listing but not reading"):
        code = errno.EIO if fault == "unreadable" else errno.EACCES
        break_files(monkeypatch, folder, raising(code))


async def break_bucket(fault, voter, faults):
    def without_key(request):
        is_read = request.method == "GET" and not request.query
        return (400, "KMS.DisabledException") if is_read else None

    if fault == "detached":
        connection = backend_of(voter.hub.storage).connection
        for key in await connection.list_names(""):
            await connection.delete_key(key)
        await run_task(voter.client, "storage_ownership")
    elif fault == "hanging":
        faults.latency_s = 4
    elif fault == "unreadable":
        faults.refuse = lambda request: (403, "AccessDenied")
    elif fault == "listing but not reading":
        faults.refuse = without_key
    elif fault == "full":
        faults.refuse = lambda r: (400, "QuotaExceeded") if r.method == "PUT" else None


@pytest.mark.release
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("storage", STORAGES)
async def test_the_answer_equals_a_download_that_misses_the_caches(
    cluster, s3_server, monkeypatch, storage, fault
):
    kind = storage.split()[-1]
    async with AsyncExitStack() as stack:
        address, faults = await stack.enter_async_context(buckets.faulty(s3_server))
        own = settings(address, (await buckets.make_bucket(s3_server)).name, kind)
        (member,) = (voter,) = await cluster.form(own)
        for _ in range(download_check.TRIES + 1):
            await cluster.publish(voter)
        await run_task(voter.client, "storage_ownership")
        if storage.startswith("replica"):
            member = await cluster.add("replica", cluster_role="replica", **own)
            await eventually(member.is_ready)
            await member.hub.store.barrier()
        task = find_task(member.client, "download_check")
        await stack.enter_async_context(task.resources())
        (cached, content), *_, uncached = cluster.releases.items()
        assert await downloads(member.client, cached, content, None)
        assert (await answer_after(1, member.client, task)).can_download

        if fault == "full":
            monkeypatch.setattr(disk_reserve, "free_bytes", lambda _: 0)
            member.client.clock.advance(disk_reserve.MEASUREMENT_S)
        if fault == "hanging":
            member.hub.timings.health_probe_s = member.hub.timings.s3_probe_s = 0.1
        if kind == "local":
            await break_disk(fault, voter, monkeypatch, stack)
        else:
            await break_bucket(fault, voter, faults)
        assert (await answer_after(1, member.client, task)).can_download  # no alarm yet
        state = await answer_after(STEPS_PER_MINUTE - 1, member.client, task)
        if storage == "replica of local":
            await member.hub.storage.cache.erase(hashlib.sha256(uncached[1]).digest())
        result = await downloads(member.client, *uncached, 1 if fault == "hanging" else None)
        assert state.can_download == result == (fault in ("none", "full"))
        has_cache = cache_usage(member.hub.storage) is not None
        assert ("only cached files" in state.download_reason) == (has_cache and not result)
        for each in cluster.members:
            each.faults.clear()  # the failed download is logged


@pytest.fixture
def site(hub):
    task = find_task(hub, "download_check")

    async def answers(steps=10):
        return [(await answer_after(1, hub, task)).can_download for _ in range(steps)]

    return SimpleNamespace(task=task, answers=answers, folder=backend_of(hub.hub.storage).folder)


async def test_a_hub_without_a_tarball_can_download(site, monkeypatch):
    break_files(monkeypatch, site.folder, raising(errno.EIO))
    assert all(await site.answers())


@pytest.mark.parametrize("count", [1, 2, 4])
@pytest.mark.parametrize("damage", ["missing", "corrupt"])
async def test_one_damaged_tarball_raises_no_alarm(hub, site, count, damage):
    bodies = [await publish(hub, f"package{number}") for number in range(count)]
    for body in bodies:
        path = path_of(site.folder, body)
        path.unlink() if damage == "missing" else path.write_bytes(b"other")
        assert all(await site.answers())
        path.write_bytes(body)


async def test_the_loss_of_one_package_raises_no_alarm(hub, site):
    mara = await hub.user("mara")
    lost = [package("acorn", f"1.0.{number}") for number in range(download_check.TRIES)]
    for body in (*lost, package("birch", "1.0.0", os.urandom(500).hex())):
        assert (await mara.publish(body)).status == 201
    for body in lost:
        path_of(site.folder, body).unlink()
    assert all(await site.answers())


@pytest.mark.release
async def test_a_replica_names_its_unreachable_voter(cluster):
    (voter,) = await cluster.form({})
    await cluster.publish(voter)
    replica = await cluster.add("replica", cluster_role="replica")
    await eventually(replica.is_ready)
    await replica.hub.store.barrier()
    await voter.stop()
    await eventually(lambda: not any(e.reachable for e in replica.hub.node.members()[1:]))
    await answer_after(
        STEPS_PER_MINUTE, replica.client, find_task(replica.client, "download_check")
    )
    assert replica.hub.files.integrity.read_problem.startswith("no voter can be reached")


async def test_the_mirror_replaces_its_lost_files_but_not_unreadable_storage(
    hub, site, monkeypatch
):
    for body in (b"one", b"two", b"three"):
        path_of(site.folder, await cache_file(hub, body)).unlink()
    assert all(await site.answers())
    break_files(monkeypatch, site.folder, raising(errno.EIO))
    assert not (await site.answers(STEPS_PER_MINUTE))[-1]


async def test_an_offline_hub_cannot_replace_lost_mirror_files(tmp_path):
    async with hubs.running(tmp_path, upstream_enabled="true", offline="true") as hub:
        task, folder = find_task(hub, "download_check"), backend_of(hub.hub.storage).folder
        first, second = [await cache_file(hub, body) for body in (b"one", b"other")]
        path_of(folder, first).unlink()
        assert (await answer_after(STEPS_PER_MINUTE, hub, task)).can_download
        path_of(folder, second).unlink()
        assert (await answer_after(STEPS_PER_MINUTE, hub, task)).can_download is False


async def test_a_readable_mirror_hides_no_lost_releases_and_one_read_ends_the_alarm(hub, site):
    await cache_file(hub, b"mirrored")
    bodies = [await publish(hub, name) for name in ("acorn", "birch")]
    for body in bodies:
        path_of(site.folder, body).unlink()
    assert await site.answers(5) == [True, True, False, False, False]
    with pytest.raises(Unavailable, match="tarballs are missing or damaged: a tarball is missing"):
        await site.task.step()
    for body in bodies:
        path_of(site.folder, body).write_bytes(body)
    assert await site.answers(1) == [True]


@pytest.mark.release
async def test_a_check_sends_two_requests_to_the_bucket(cluster, s3_server):
    async with buckets.faulty(s3_server) as (address, faults):
        name = (await buckets.make_bucket(s3_server)).name
        (voter,) = await cluster.form(settings(address, name, "hybrid"))
        checksum = hashlib.sha256(await cluster.publish(voter)).hexdigest()
        await cluster.established(voter)  # which samples the first object once
        faults.seen.clear()
        await run_task(voter.client, "download_check")
        assert [method for method, path in faults.seen if checksum in path] == ["HEAD", "GET"]


@pytest.mark.release
async def test_the_check_leaves_its_tarball_evictable_on_a_replica(cluster):
    (voter,) = await cluster.form({})
    await cluster.publish(voter)
    replica = await cluster.add("replica", cluster_role="replica")
    await eventually(replica.is_ready)
    await replica.hub.store.barrier()
    storage = replica.hub.storage
    for _ in range(2):
        await run_task(replica.client, "download_check")
    assert storage.cache.size > 0
    await storage.cache.evict(0, storage.missing_on_quorum)
    assert storage.cache.size == 0


@pytest.mark.release
async def test_a_replica_with_every_object_needs_no_bucket(cluster, s3_server):
    async with buckets.faulty(s3_server) as (address, faults):
        own = settings(address, (await buckets.make_bucket(s3_server)).name)
        (voter,) = await cluster.form(own)
        checksum = hashlib.sha256(await cluster.publish(voter)).digest()
        replica = await cluster.add(
            "replica", cluster_role="replica", hexhub_replica_objects="all", **own
        )
        await eventually(replica.is_ready)
        storage = replica.hub.storage
        await eventually(lambda: storage.stored_recently(checksum) and not storage.behind)
        faults.refuse = lambda request: (403, "AccessDenied")
        task = find_task(replica.client, "download_check")
        assert (await answer_after(STEPS_PER_MINUTE, replica.client, task)).can_download
