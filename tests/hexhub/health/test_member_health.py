"""Claims and probes, in clusters within this process."""

import asyncio
import errno
import os
from contextlib import AsyncExitStack, asynccontextmanager

import pytest

from hexhub.backup.directory_listing import MARKERS
from hexhub.config import load
from hexhub.health.reports import BACKUP, EMAIL, SSO, STORAGE, CredentialRejected
from hexhub.health.verdict import REJECTED_PAUSE_S, Failure, Verdict
from hexhub.node import reloading
from hexhub.node.background import health_probes
from hexhub.node.background.health_monitor import HealthMonitor
from hexhub.storage.ownership.fence import FENCE
from tests.hexhub import hubs
from tests.hexhub.packages import package
from tests.hexhub.services.mail.servers import mail_server
from tests.hexhub.storage.conftest import cluster as cluster
from tests.support import hex_upstream, provider as providers
from tests.support.polling import PATIENCE_S, eventually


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


@pytest.mark.release
async def test_each_member_tries_a_wrong_smtp_password_once(cluster):
    async with mail_server(password="right") as mailbox:
        url = f"smtp://hub:wrong@127.0.0.1:{mailbox.port}"
        members = await cluster.form(*[{"smtp_url": url}] * 3)
        async with monitoring(members):
            first = members[0].hub
            await first.checks.renew(PATIENCE_S)
            await eventually(lambda: len(first.health.verdict.failures) == 3)
            (finding,) = (each for each in first.findings.current() if each.check == "mail")
            assert (finding.level, finding.members) == ("bad", ("hub1", "hub2", "hub3"))
            first.sender.configure(url.replace("wrong", "right"), None)
            first.health.retry_rejected()
            await eventually(lambda: first.health.verdict.avoided(EMAIL) == {"hub2", "hub3"})
        assert mailbox.logins.count(False) == 3


async def test_a_rejected_login_is_retried_after_a_pause_or_reload_and_cleared_by_email(tmp_path):
    async with mail_server(password="right") as mailbox:
        url = f"smtp://hub:wrong@127.0.0.1:{mailbox.port}"
        async with (
            hubs.running(tmp_path, smtp_url=url) as hub,
            hub.hub.tasks.running([HealthMonitor(hub.hub).task()]),
        ):
            health = hub.hub.health

            async def assert_logins(count):
                await eventually(lambda: health.results[EMAIL].failed_at == hub.clock.monotonic())
                await hub.advance(REJECTED_PAUSE_S - 1)
                assert (len(mailbox.logins), health.verdict.probes) == (count, set())

            hub.clock.stop()
            await hub.run_until_idle()
            health.request_check()
            await assert_logins(1)
            await hub.advance(1)
            await assert_logins(2)
            reloading.apply(load({"SMTP_URL": url}, checkout=tmp_path), hub.hub)
            await assert_logins(3)
            mailbox.password = "wrong"
            await (await hub.user("mara")).publish(package("acorn"))
            assert await hub.hub.sender.send_due()
            assert not health.is_failing(EMAIL)


async def test_the_sso_probe_needs_the_secret_but_not_the_refresh_grant(tmp_path):
    async with (
        providers.providing() as provider,
        hubs.running(tmp_path, **providers.settings(provider)) as hub,
    ):
        health, probe = hub.hub.health, health_probes.configured(hub.hub)[SSO]
        assert (await probe(), "refresh" in provider.asked) == ("", False)
        provider.secret = "another"
        with pytest.raises(CredentialRejected):
            await probe()
        health.track([SSO])
        health.record(SSO, "rejected", hub.clock.monotonic(), is_rejected=True)
        provider.secret, provider.tokens, provider.now = providers.SECRET, ["valid"], hub.hub.now
        await hub.hub.auth.sso.refresh("valid")
        assert not health.is_failing(SSO)
