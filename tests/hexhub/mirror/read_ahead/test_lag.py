"""A package's past failures delay no change, and a package that stays behind is reported."""

import json
from contextlib import AsyncExitStack

import pytest

from hexhub.mirror.registry.package_refresher import PackageRefresher
from tests.hexhub.browser import Browser
from tests.hexhub.mirror.complete.fills import configure
from tests.hexhub.mirror.read_ahead.walks import (
    NEW,
    adjust,
    follow,
    install,
    mirror_of,
    release,
    request,
)
from tests.hexhub.mirror.release_checks import add_rules
from tests.hexhub.monitoring.findings.monitors import monitored
from tests.support.polling import eventually

pytestmark = pytest.mark.extended

ENTRY, PASSWORD = "/packages/web", "a long test passphrase"


async def findings(node):
    found = json.loads((await node("doctor", "--json")).out)
    found = found["findings"] if isinstance(found, dict) else found
    return [each["message"] for each in found if "behind the upstream" in each["message"]]


async def wait(world, node, minutes):
    for _ in range(minutes // 5):
        await follow(world, node, minutes=5)


async def fail_for_hours(world, node):
    """Only the entry fails, and a build revalidates it after it has recovered."""
    adjust(node, retry_attempts=0)
    world.upstream.statuses[ENTRY] = 500
    for _ in range(12):
        await follow(world, node, minutes=20)
    world.upstream.statuses.clear()
    await follow(world, node, minutes=2)
    assert (await request(node, f"/repo{ENTRY}")).status == 200


async def test_past_failures_do_not_delay_a_change(world, node):
    await fail_for_hours(world, node)
    await release(world, node)
    assert mirror_of(node).index.get_any(NEW[1:])
    await wait(world, node, 20)
    assert await findings(node) == []


async def test_a_backoff_that_delays_a_change_is_reported(world, node, monkeypatch):
    monkeypatch.setattr(PackageRefresher, "_attempt", lambda self, due: due.path)  # as in 0.11.0
    await fail_for_hours(world, node)
    await release(world, node)
    await wait(world, node, 20)
    assert mirror_of(node).index.get_any(NEW[1:]) is None
    (message,) = await findings(node)
    assert message.startswith("web has been behind")
    assert "the next attempt is at 20" in message


async def test_an_outage_between_two_failures_does_not_lengthen_the_delay(world, node):
    world.upstream.statuses[NEW] = 404
    await release(world, node)
    await follow(world, node, hours=3)
    world.upstream.statuses.clear()
    await follow(world, node, minutes=2)
    assert mirror_of(node).index.get_any(NEW[1:])


@pytest.mark.parametrize(("path", "status"), [(ENTRY, 403), (ENTRY, 500), (NEW, 404)])
async def test_every_interface_names_a_lagging_package(world, node, path, status):
    adjust(node, retry_attempts=0)
    codes = [(await node(each)).code for each in ("status", "doctor")]
    world.upstream.statuses[path] = status
    await release(world, node)
    await wait(world, node, 10)
    assert await findings(node) == []
    await wait(world, node, 10)
    (message,) = await findings(node)
    assert all(each in message for each in ("web has", path[1:], str(status), "next attempt"))
    assert "web has been behind" in " ".join((await node("status")).out.split())
    assert [(await node(each)).code for each in ("status", "doctor")] == codes
    assert b"\nhexhub_mirror_lagging_packages 1.0" in (await request(node, "/metrics")).body
    await node.hub.user("root", admin=True, password=PASSWORD)
    await (browser := Browser(node.hub)).sign_in("root", PASSWORD)
    assert "web has been behind" in (await browser.get("/admin")).text

    world.upstream.statuses.clear()
    await world.advance(minutes=1)  # the last error is cached
    assert (await node("mirror", "add", "web")).code == 0
    await follow(world, node)
    assert await findings(node) == []


@pytest.mark.parametrize("cause", ["rule", "quota", "pause", "no read-ahead", "outage"])
async def test_a_choice_of_the_operator_and_an_outage_are_no_lag(world, node, cause):
    adjust(node, retry_attempts=0)
    world.upstream.statuses[NEW] = 404
    await release(world, node)
    await wait(world, node, 20)
    assert await findings(node)
    if cause == "rule":
        await add_rules(node, "deny web == 1.0.1")
    elif cause == "quota":
        await configure(node, quota=(await mirror_of(node).totals.read()).quota_bytes)
    elif cause == "pause":
        adjust(node, offline=True, paused=True)
    elif cause == "no read-ahead":
        adjust(node, read_ahead=0)
    else:
        world.upstream.statuses = dict.fromkeys(world.upstream.files, 503)
    await wait(world, node, 5)
    assert await findings(node) == []
    await wait(world, node, 20)
    assert await findings(node) == []


async def test_a_retirement_that_the_lists_omit_is_no_lag(world, node):
    world.upstream.retire("web", "1.0.0")
    await wait(world, node, 90)
    assert await findings(node) == []


@pytest.mark.parametrize("path", [ENTRY, NEW])
async def test_every_member_of_a_cluster_names_a_lagging_package(world, path):
    nodes = [await world.start_member(name) for name in "abc"]
    for node in nodes:
        adjust(node, retry_attempts=0)
        await install(node, "web-1.0.0")
    world.upstream.statuses[path] = 403
    await release(world, *nodes)
    for _ in range(4):
        await follow(world, *nodes, minutes=5)
    hubs = [node.hub.hub for node in nodes]
    async with AsyncExitStack() as stack:
        for hub in hubs:
            await stack.enter_async_context(monitored(hub))
        await eventually(lambda: all(len(hub.findings.received()) == 2 for hub in hubs))
        for node in nodes:
            assert "web has been behind" in (await node("doctor", "--json")).out
            assert "web has been behind" in " ".join((await node("status")).out.split())
