"""Failing requests are never green, and only a lasting problem notifies the administrators."""

from contextlib import AsyncExitStack
from unittest.mock import AsyncMock

import pytest
from aiohttp.web import Response

from hexhub.actions.cluster_membership.cluster_members import set_drained
from hexhub.errors import NotFound
from hexhub.formats.crypto.checksum import sha256
from hexhub.health.service_state import ServiceState
from hexhub.monitoring.findings import conditions
from hexhub.monitoring.findings.finding import Finding
from hexhub.node.background import problem_alerts
from hexhub.runtime.task_runner import TaskStatus
from hexhub.schema import Delivery, Mail
from hexhub.services.integrity.storage_integrity import StorageIntegrity
from hexhub.services.mail.text import render_email
from tests.hexhub.mirror.release_checks import add_rules, open_world
from tests.hexhub.monitoring.findings.monitors import monitored
from tests.hexhub.packages import package
from tests.support.polling import eventually

pytestmark = pytest.mark.extended


def shown(hub):
    found = conditions.group(each for each in hub.findings.current() if each.check != "trust store")
    return [(each.impact, each.id) for each in found if each.impact != "note"]


def subjects(hub):
    with hub.store.view() as view:
        mails = [each for each in view.scan(Mail) if each.template == "hub_problem"]
    return [render_email(m.template, m.values, hub.url).subject.partition(" - ")[2] for m in mails]


async def after(minutes, *clients):
    """Let time pass, with the checks before and after it. Every member then tries to notify."""
    for seconds in (0, minutes * 60):
        for each in clients:
            each.clock.advance(seconds)
        for each in clients:
            await each.hub.checks.renew(60)
            each.hub.findings.observe()
    for each in clients:
        await problem_alerts.task(each.hub).step()


async def test_a_lasting_problem_is_reported_once_a_day(hub):
    await hub.user("mara")
    root = await hub.user("root", admin=True, permissions=("admin",))
    hook = {"url": "http://127.0.0.1:1/", "events": ["problem.*"]}
    assert (await root.post("/api/admin/hooks", hook)).status == 201
    for fails, minutes, count in [
        *((1, 14, 0), (0, 5, 0), (1, 14, 0), (1, 2, 1), (1, 60, 1), (0, 1, 1), (0, 2, 2)),
        *((1, 20, 2), (0, 5, 2), (1, 24 * 60, 3), (1, 48 * 60, 3)),
    ]:
        hub.hub.tasks.statuses["a"] = TaskStatus("a", failures=1, consecutive_failures=fails)
        await after(minutes, hub)
        assert len(subjects(hub.hub)) == count

    kinds = ("Problem", "Resolved", "Problem")
    assert subjects(hub.hub) == [f"{each}: The background task a fails" for each in kinds]
    with hub.hub.store.view() as view:
        events = [each.event for each in view.scan(Delivery)]
    assert events == ["problem.detected", "problem.resolved", "problem.detected"]


async def test_a_reconnected_member_does_not_report_a_lost_quorum(hub, monkeypatch):
    await hub.user("root", admin=True)
    outdated = Finding("cluster", "bad", "no quorum", "start the voters", cause="no_quorum")
    findings = hub.hub.findings
    monkeypatch.setattr(findings, "_of_other_members", lambda failed: [outdated])
    await hub.hub.checks.renew(60)
    assert shown(hub.hub) == [("problem", "replication")]


async def test_a_resolved_problem_silences_only_the_same_fault(hub):
    await hub.user("root", admin=True)
    for error, count in (("3 failed", 2), ("14 failed", 2), ("read-only", 4), ("5 failed", 4)):
        for fails, minutes in ((1, 16), (0, 3)):
            status = TaskStatus("a", failures=1, consecutive_failures=fails, last_error=error)
            hub.hub.tasks.statuses["a"] = status
            await after(minutes, hub)
        assert len(subjects(hub.hub)) == count


async def test_a_consequence_that_outlasts_its_cause_starts_a_new_wait(hub):
    history, task = hub.hub.findings.history, Finding("task a", "bad", "failed")
    hub.clock.stop()
    for found in ([task], [task, Finding("node", "bad", "full", cause="disk_full")]):
        for seconds in (0, 1000):
            hub.clock.advance(seconds)
            history.update(conditions.group(found))
    hub.clock.advance(7)
    history.update(conditions.group([task]))
    assert history.ages() == {"task a": pytest.approx(7)}


async def test_a_drain_is_maintenance_within_its_allowance(hub, monkeypatch):
    others_serve = ServiceState(can_download=True, can_publish=True)
    monkeypatch.setattr(hub.hub.findings, "service", lambda: others_serve)
    await hub.user("root", admin=True)
    await hub.hub.node.drain()
    for minutes, impact in ((119, "maintenance"), (2, "degraded")):
        await after(minutes, hub)
        assert ([each for each, _ in shown(hub.hub)], subjects(hub.hub)) == ([impact], [])
        assert b'impact="problem"' not in (await hub.nobody.get("/metrics")).body


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        for name in ("oak", "elm", "ash"):
            world.upstream.publish(name, "1.0.0")
        yield world


async def wait_for(client, expected):
    async def matches():
        await client.advance(6)
        return shown(client.hub) == expected

    await eventually(matches, lambda: client.hub.findings.current())


@pytest.mark.parametrize("status", [401, 403, 200, 429, 503])
async def test_an_upstream_that_fails_valid_requests_is_never_green(world, status):
    async def outage(_):
        return Response(status=status, text="<p>No</p>", content_type="text/html")

    node = await world.start("hub", upstream_retry_attempts="0")
    client, get = node.hub, node.hub.nobody.get
    await add_rules(node, "deny ash")
    world.upstream.statuses["/packages/typo"] = 403
    async with monitored(client.hub):
        paths = ("packages/oak", "packages/typo", "tarballs/ash-1.0.0.tar")
        assert [(await get(f"/repo/{each}")).status for each in paths] == [200, 404, 403]
        await wait_for(client, [])
        world.upstream.outage = outage
        assert (await get("/repo/packages/elm")).status != 200
        is_outage = status in (429, 503)
        await wait_for(
            client,
            [("degraded", "upstream_outage") if is_outage else ("problem", "upstream_refuses")],
        )
        world.upstream.outage = None
        await wait_for(client, [])


@pytest.mark.parametrize(
    ("status", "expected"),
    [(403, ("problem", "upstream_refuses")), (503, ("degraded", "upstream_outage"))],
)
async def test_an_upstream_that_fails_only_tarballs_is_never_green(world, status, expected):
    client = (await world.start("hub", upstream_retry_attempts="0")).hub
    async with monitored(client.hub):
        for name in ("oak", "elm", "ash"):
            assert await client.hub.mirror.access_probe.run() == ""
            world.upstream.statuses[path := f"/tarballs/{name}-1.0.0.tar"] = status
            assert (await client.nobody.get(f"/repo{path}")).status != 200
        await wait_for(client, [expected])
        world.upstream.statuses.clear()
        await wait_for(client, [])


async def test_a_restart_does_not_forget_damaged_objects(hub):
    mara = await hub.user("mara")
    tarball = package("acorn", "1.0.0")
    assert (await mara.post("/api/publish", data=tarball)).status == 201
    checksum, damage = sha256(tarball), hub.hub.storage.damage
    (await hub.hub.storage.open(checksum)).path.unlink()
    damage.record(checksum, "missing")
    await hub.hub.files.integrity.repair_known()
    damage.discard(checksum)
    refetch = AsyncMock(side_effect=NotFound)
    await StorageIntegrity(hub.hub.node, hub.hub.storage, refetch, hub.hub.now).repair_known()
    assert checksum in damage


@pytest.mark.release
async def test_scaling_and_restarts_are_silent_and_a_cluster_notifies_once(world):
    members, monitors = {}, {}
    async with AsyncExitStack() as stack:
        for name in "abcbc":
            if name in monitors:
                await monitors[name].aclose()
            members[name] = client = (await world.start_member(name)).hub
            monitors[name] = await stack.enter_async_context(AsyncExitStack())
            await monitors[name].enter_async_context(monitored(client.hub))
        await members["a"].user("root", admin=True)
        drained = members["b"].hub
        await eventually(lambda: len(drained.findings.received()) == 2)
        await set_drained(drained, drained=True)
        assert [list(r.drain_ages) for r in drained.findings.received().values()] == [["b"]] * 2
        await after(20, *members.values())
        assert (shown(client.hub), subjects(client.hub)) == ([("maintenance", "drained b")], [])

        for each in members.values():
            each.hub.tasks.statuses["x"] = TaskStatus("x", failures=1, consecutive_failures=1)
        await after(20, *members.values())
        assert subjects(client.hub) == ["Problem: The background task x fails"]


async def test_each_cause_links_to_the_manual_and_precedes_its_consequences(hub):
    names = list(conditions.CAUSES)
    for name, cause in conditions.CAUSES.items():
        path, _, anchor = cause.manual.partition("#")
        page = await hub.nobody.get(f"/help/manual/{path}")
        assert (page.status, not anchor or f'id="{anchor}"' in page.body.decode()) == (200, True), (
            name
        )
        assert cause.explains <= set(names[names.index(name) + 1 :]), name
