"""Every interface shows an outage, and its email needs no write."""

from contextlib import AsyncExitStack, contextmanager
from unittest.mock import AsyncMock, patch

import pytest
from bs4 import BeautifulSoup

from cluster import Node, NoLeader
from hexhub.actions.cluster_membership.cluster_members import set_drained, transfer
from hexhub.derived.node_state import Evidence, NodeState
from hexhub.errors import StateConflict, Unavailable
from hexhub.node.background import outage_alerts, problem_alerts
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.mirror.release_checks import open_world
from tests.hexhub.monitoring.findings.monitors import monitored
from tests.hexhub.node.unequal_members import three_members
from tests.hexhub.services.mail.servers import mail_server
from tests.hexhub.storage.maintenance import metric, publish
from tests.support.polling import eventually

pytestmark = pytest.mark.extended

PASSWORD = "a good password"
DETECTION_S = 20
"""The interval of the checks, which precedes the alert's own wait."""


@pytest.fixture
async def mailbox():
    async with mail_server() as mailbox:
        yield mailbox


@pytest.fixture
async def node(tmp_path, mailbox):
    async with operated(tmp_path, smtp_url=f"smtp://127.0.0.1:{mailbox.port}") as node:
        await node.hub.user("root", admin=True, password=PASSWORD)
        await node.hub.user("mara", password=PASSWORD)
        node.hub.clock.advance(node.hub.hub.timings.probation_s)
        node.hub.clock.stop()
        await node.hub.hub.checks.renew(60)
        yield node


@contextmanager
def full_disk(hub):
    """Leave room below the reserve, as a real disk has."""
    with patch("cluster.settings.free_bytes", return_value=40 << 20):
        settings, reserve = hub.node.settings, hub.node.settings.disk_reserve
        object.__setattr__(settings, "disk_reserve", 1 << 60)
        yield
        object.__setattr__(settings, "disk_reserve", reserve)


def subjects(mailbox):
    return [each["Subject"].partition(" - ")[2] for each in mailbox.messages]


def alerts_of(client):
    """Return a function that lets time pass, with a run of the task before and after it."""
    task = outage_alerts.OutageAlerts(client.hub).task()

    async def run_for(seconds):
        await client.hub.checks.measure_readiness()
        await task.step()
        client.clock.advance(seconds)
        await task.step()

    return run_for


async def test_every_interface_leads_with_the_same_answers(node):
    browser = Browser(node.hub)
    await browser.sign_in("root", PASSWORD)
    name = node.hub.hub.health.name
    outage = f"Clients cannot download ({name}: drained). Clients cannot publish ({name}: drained)."
    for command, can, text in (
        ("drain", False, outage),
        ("undrain", True, "Clients can download and publish."),
    ):
        changed = await node("cluster", command)
        assert (changed.code, "warning: no voter is in service" in changed.err) == (0, not can)
        await node.hub.hub.checks.renew(60)
        status = await node("status")
        assert (status.code, f"Service: {text}\nStatus:" in status.out) == (int(not can), True)
        public = (await node.hub.nobody.get("/api/cluster/status")).value
        for action in ("download", "publish"):
            assert public[f"can_{action}"] is can
            assert await metric(node.hub, f"hexhub_can_{action}") == can
        for path in ("/admin", "/admin/cluster"):
            page = BeautifulSoup((await browser.get(path)).text, "html.parser")
            first = page.select_one("#service")
            assert (first.text, first["class"]) == (text, ["banner", "good" if can else "bad"])
            assert bool(page.select("[data-impact=problem]")) != can


@pytest.mark.parametrize(
    ("interrupt", "options", "is_drained"),
    [(KeyboardInterrupt, (), False), (None, (), True), (KeyboardInterrupt, ("--yes",), True)],
)
async def test_draining_the_last_voter_can_be_canceled_on_a_terminal_but_needs_no_input(
    node, interrupt, options, is_drained
):
    with (
        patch("hexhub.cli.framework.deleting.at_terminal", return_value=True),
        patch("hexhub.cli.maintenance.cluster.time", **{"sleep.side_effect": interrupt}),
    ):
        output = await node("cluster", "drain", *options, stdin="")
    assert ("is the last voter in service" in output.err) == (not options)
    assert (output.code == 0, node.hub.hub.node.drained) == (is_drained, is_drained)


async def test_an_outage_is_reported_once_per_incident_without_a_write(node, mailbox):
    hub, run_for = node.hub.hub, alerts_of(node.hub)
    applied, cannot_publish = hub.store.applied, "Outage: Clients cannot publish"
    with full_disk(hub):
        await run_for(60)
    await run_for(0)
    assert subjects(mailbox) == []
    for pause_s, count in ((0, 1), (60, 1), (180, 2)):
        await run_for(pause_s)
        with full_disk(hub):
            await run_for(120 - DETECTION_S - outage_alerts.INTERVAL_S)
            assert subjects(mailbox) == [cannot_publish] * count
            await run_for(86400)
    with full_disk(hub):
        await hub.node.drain()
        await run_for(90)
    assert subjects(mailbox)[2:] == ["Outage: Clients cannot download or publish"]
    assert (mailbox.recipients, hub.store.applied) == ([["root@example.org"]] * 3, applied)
    assert "disk full" in mailbox.part(0, "plain")


async def test_a_healthy_week_sends_no_alert(node, mailbox):
    hub, run_for = node.hub.hub, alerts_of(node.hub)
    for day in range(7):
        await publish(node.hub, f"package{day}")
        await run_for(86400)
        await hub.checks.renew(60)
        hub.findings.observe()
        await problem_alerts.task(hub).step()
    await hub.sender.send_due()
    assert [each for each in subjects(mailbox) if each.startswith(("Outage", "Problem"))] == []


async def test_a_failed_outage_email_is_retried(node, mailbox):
    run_for, mailbox.answer = alerts_of(node.hub), "451 try again later"
    await node.hub.hub.node.drain()
    with pytest.raises(Unavailable, match="451"):
        await run_for(90)
    mailbox.answer = "250 taken"
    await run_for(90)
    assert len(mailbox.messages) == 1


@pytest.mark.parametrize("kind", ["original", "successor", "peer", "stale", "unconfirmed"])
async def test_a_copy_holds_back_the_outage_email(node, mailbox, monkeypatch, kind):
    hub = node.hub.hub
    if kind == "stale":
        monkeypatch.setattr(NodeState, "started_stale", True)
    elif kind == "unconfirmed":
        hub.state.may_be_copy = True
    else:
        hub.state.record(Evidence(kind=kind, cluster=hub.state.cluster, subject="elsewhere"))
    await hub.node.drain()
    await alerts_of(node.hub)(90)
    assert (hub.findings.service().can_publish, mailbox.messages) == (False, [])


async def test_the_queue_reports_a_full_disk_but_does_not_repeat_an_outage(node, mailbox):
    hub = node.hub.hub

    async def report():
        for seconds in (0, 16 * 60):
            node.hub.clock.advance(seconds)
            await hub.checks.renew(60)
            hub.findings.observe()
        await problem_alerts.task(hub).step()
        await hub.sender.send_due()

    await hub.sender.send_due()
    mailbox.messages.clear()
    await hub.node.drain()
    await report()
    await hub.node.undrain()
    with full_disk(hub):
        await report()
    assert subjects(mailbox) == ["Problem: The data disk is full or read-only"]


async def test_the_overview_shows_only_public_causes_once_sessions_are_unverifiable(node):
    hub, pages = node.hub.hub, []
    browsers = {name: Browser(node.hub) for name in ("root", "mara")}
    for name, browser in browsers.items():
        await browser.sign_in(name, PASSWORD)
    with (
        patch.multiple(Node, lease_valid=lambda _: False, cut_off=True),
        patch.object(type(hub.store), "barrier", AsyncMock(side_effect=NoLeader)),
    ):
        await hub.checks.measure_readiness()
        for browser in browsers.values():
            page = await browser.get("/admin")
            pages.append((page.status, BeautifulSoup(page.text, "html.parser").main.text))
        public = (await node.hub.nobody.get("/api/cluster/status")).value
    assert (pages[0], pages[0][0], public["can_download"]) == (pages[1], 503, False)
    assert public["download_reason"] in pages[0][1]


@pytest.mark.release
async def test_one_member_of_a_quorum_reports_an_outage(tmp_path, mailbox):
    smtp = {"smtp_url": f"smtp://127.0.0.1:{mailbox.port}"}
    own = dict.fromkeys(("hub1", "hub2", "hub3"), smtp)
    async with three_members(tmp_path, own) as members, AsyncExitStack() as stack:
        hubs, runs = [each.hub for each in members], list(map(alerts_of, members))
        await members[0].user("root", admin=True)
        for hub in hubs:
            await stack.enter_async_context(monitored(hub))
        await eventually(lambda: all(len(hub.findings.received()) == 2 for hub in hubs))
        for hub in hubs[:2]:
            assert "warnings" not in await set_drained(hub, drained=True)
        with pytest.raises(StateConflict, match="hub1 is drained"):
            await transfer(hubs[2], "hub1")
        assert "warnings" in await set_drained(hubs[2], drained=True)
        for run_for in runs:
            await run_for(80)
        assert subjects(mailbox) == ["Outage: Clients cannot download or publish"]

        follower = next(each for each in members if not each.hub.node.leading)
        await eventually(
            lambda: any(r.reported_outages for r in follower.hub.findings.received().values())
        )
        await follower.hub.node.transfer(follower.hub.health.name)
        await alerts_of(follower)(0)
        for run_for in runs:
            await run_for(0)
        assert len(mailbox.messages) == 1


@pytest.mark.release
async def test_a_rolling_restart_is_silent_and_a_lost_quorum_is_not(tmp_path, mailbox):
    members, monitors, runs = {}, {}, {}
    async with open_world(tmp_path) as world, AsyncExitStack() as stack:

        async def start(name):
            node = await world.start_member(name, smtp_url=f"smtp://127.0.0.1:{mailbox.port}")
            members[name], runs[name] = node.hub, alerts_of(node.hub)
            monitors[name] = await stack.enter_async_context(AsyncExitStack())
            await monitors[name].enter_async_context(monitored(node.hub.hub))

        async def stop(name):
            await monitors[name].aclose()
            await world.stop(name)
            del runs[name]

        for name in "abc":
            await start(name)
        await members["a"].user("root", admin=True)
        for name in "bc":
            await stop(name)
            await eventually(lambda: members["a"].hub.findings.service().can_publish)
            await runs["a"](80)
            await start(name)
        assert mailbox.messages == []

        for name in "bc":
            await stop(name)
        await eventually(lambda: members["a"].hub.node.cut_off)
        for _ in range(2):
            await runs["a"](80)
        assert subjects(mailbox) == ["Outage: Clients cannot publish through a"]
        assert "a: no quorum" in mailbox.part(0, "plain")
