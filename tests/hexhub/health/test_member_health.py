"""Claims and probes, in clusters within this process."""

import asyncio
import errno
import os
from contextlib import AsyncExitStack, asynccontextmanager

import pytest

from hexhub.backup.folder import MARKERS
from hexhub.health.reports import BACKUP, SSO, STORAGE
from hexhub.health.verdict import Failure, Verdict
from hexhub.node import health_probes
from hexhub.node.health_monitor import HealthMonitor
from hexhub.storage.fence import FENCE
from tests.hexhub import hubs
from tests.hexhub.mail.servers import mail_server
from tests.hexhub.storage.conftest import cluster as cluster
from tests.support import hex_upstream
from tests.support.polling import eventually


@asynccontextmanager
async def monitoring(members):
    async with AsyncExitStack() as stack:
        for each in members:
            await stack.enter_async_context(
                each.hub.tasks.running([HealthMonitor(each.hub).task()])
            )
        await eventually(lambda: all(each.hub.node.member_reports() for each in members))
        yield


@pytest.mark.release
async def test_a_new_assignee_waits_until_the_previous_one_has_finished(cluster):
    first, second = (each.hub.health for each in await cluster.form({}, {}))
    checks = []

    async def take_over():
        async with second.claim(SSO, lambda: checks.append(1) or True) as is_exclusive:
            return is_exclusive

    async with first.claim(SSO, lambda: True) as is_exclusive:
        assert is_exclusive
        waiting = asyncio.create_task(take_over())
        await eventually(lambda: len(checks) > 2 or waiting.done())
        assert not waiting.done()
    assert await waiting
    async with first.claim(SSO, lambda: False) as is_exclusive:
        assert not is_exclusive


@pytest.mark.release
async def test_a_healthy_cluster_probes_only_on_request_and_never_while_offline(cluster, tmp_path):
    async with hex_upstream.serving() as upstream, mail_server() as mailbox:
        settings = upstream.settings(tmp_path) | {"smtp_url": f"smtp://127.0.0.1:{mailbox.port}"}
        members = await cluster.form(settings, settings | {"offline": "true"})
        async with monitoring(members):
            for each in members:
                await each.client.advance(3600)
            assert (upstream.requests, mailbox.goodbyes) == ({}, [])
            health = members[0].hub.health
            health.request_check()
            await eventually(lambda: not health.verdict.unchecked)
        assert upstream.requests == {"/names": 1}
        assert (len(mailbox.goodbyes) >= 2, mailbox.messages) == (True, [])


async def test_a_failed_backup_counts_although_its_directory_is_readable(tmp_path, monkeypatch):
    async def fill_the_disk(*_):
        raise OSError(errno.ENOSPC, "No space left on device")

    folder = tmp_path / "backups"
    async with hubs.running(tmp_path, hexhub_backup_dir=str(folder)) as hub:
        schedule, probe = hub.hub.backups, health_probes.configured(hub.hub)[BACKUP]
        assert await probe() == ""
        monkeypatch.setattr(schedule, "_create", fill_the_disk)
        with pytest.raises(OSError, match="No space"):
            await schedule.run(hub.hub.backup_source())
        assert "No space left" in await probe()
        hub.clock.advance(health_probes.FAILED_BACKUP_S)
        assert await probe() == ""


async def test_probes_of_a_hanging_backup_directory_leave_threads_for_requests(tmp_path):
    marker = tmp_path / "backups" / MARKERS / FENCE
    async with hubs.running(tmp_path, hexhub_backup_dir=str(tmp_path / "backups")) as hub:
        marker.parent.mkdir(parents=True, exist_ok=True)
        os.mkfifo(marker)
        writer, probe = os.open(marker, os.O_RDWR), health_probes.configured(hub.hub)[BACKUP]
        probes = [asyncio.create_task(probe()) for _ in range(40)]
        try:
            await asyncio.sleep(0.2)
            assert await asyncio.wait_for(asyncio.to_thread(int, "1"), 30) == 1
            assert not any(each.done() for each in probes)
        finally:
            marker.unlink()
            os.close(writer)
            await asyncio.gather(*probes)


@pytest.mark.release
async def test_a_replica_without_its_storage_still_serves_its_pool(cluster):
    (voter,) = await cluster.form({})
    replica = await cluster.add("replica", cluster_role="replica")
    for member, status in ((voter, 503), (replica, 200)):
        health = member.hub.health
        failure = Failure(
            member=health.name, work=STORAGE, problem="403", is_isolated=True, blocks_readiness=True
        )
        health.verdict = Verdict((failure,))
        assert (await member.health("read")).status == status
