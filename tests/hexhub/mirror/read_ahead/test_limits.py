"""Read-ahead yields to clients, and its failures do not affect them."""

import asyncio
from contextlib import asynccontextmanager

import pytest
from aiohttp.web import Response

from hexhub.mirror.background_downloads.queue import REQUEST_COST, Priority
from hexhub.mirror.client.connection_slots import ConnectionSlots
from hexhub.storage.disk import disk_reserve
from tests.hexhub.mirror.read_ahead.walks import (
    NEW,
    WALKED,
    adjust,
    follow,
    install,
    mirror_of,
    release,
    request,
    unrequested,
)
from tests.hexhub.mirror.release_checks import NO_ROOTS, add_rules
from tests.support.polling import eventually

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("cause", ["zero", "slow", "busy", "quota"])
async def test_a_postponed_walk_resumes(world, node, monkeypatch, cause):
    mirror = mirror_of(node)
    with monkeypatch.context() as patch:
        match cause:
            case "zero":
                adjust(node, read_ahead=0)
            case "slow":
                patch.setattr(mirror.upstream, "is_slow", lambda site: True)
            case "busy":
                patch.setattr(type(mirror.upstream.limits), "is_link_busy", True)
            case "quota":
                patch.setattr(mirror.quota, "limit", mirror.cached.tarball("web", "1.0.0").size)
                assert await mirror.eviction.files_to_evict(mirror.quota.limit) == []
        await release(world, node)
        is_reported = "suspended: the" in (await node("mirror", "stats")).out
        assert is_reported == (cause != "zero")
    assert world.upstream.requests[NEW] == 0
    adjust(node, read_ahead=1 << 20)
    await follow(world, node)
    assert unrequested(node) == WALKED


async def test_the_budget_limits_requests_per_minute(world, node):
    adjust(node, read_ahead=2 * REQUEST_COST)
    await release(world, node)
    assert len(unrequested(node)) == 2
    await follow(world, node, minutes=1)
    assert unrequested(node) == WALKED


async def test_a_full_volume_stores_only_registry_updates_within_a_bound(world, node, monkeypatch):
    def cached_entry():
        return mirror_of(node).index.get("packages/web").checksum

    first, listed = cached_entry(), mirror_of(node).index.get("versions")
    monkeypatch.setattr(disk_reserve, "PUBLISHING_ROOM_MAX", 64 << 20)
    monkeypatch.setattr(disk_reserve, "free_bytes", lambda _: 130 << 20)
    await release(world, node)
    assert (second := cached_entry()) != first
    assert mirror_of(node).index.get("versions").checksum != listed.checksum
    assert world.upstream.requests[NEW] == world.upstream.requests["/packages/extra"] == 0

    monkeypatch.setattr(disk_reserve, "free_bytes", lambda _: 100 << 20)
    world.upstream.publish("web", "1.0.2")
    await follow(world, node)
    assert cached_entry() == second


@pytest.mark.parametrize("status", [404, 429, 503])
async def test_failures_reach_no_client(world, node, status):
    names = [f"lib{number}" for number in range(12)]
    for name in names:
        world.upstream.publish(name, "1.0.0")
    world.upstream.statuses = {f"/packages/{name}": status for name in names}
    await release(world, node, needs=names)
    assert max(world.upstream.requests[path] for path in world.upstream.statuses) == 1
    circuit = mirror_of(node).upstream.circuit
    assert (circuit.state, circuit.last_error) == ("closed", None)
    world.upstream.statuses = {}
    await install(node, "lib0-1.0.0")

    await follow(world, node, minutes=10)
    assert ("tarballs/lib1-1.0.0.tar" in unrequested(node)) == (status != 429)
    await follow(world, node, hours=1)
    assert "tarballs/lib1-1.0.0.tar" in unrequested(node)


@pytest.mark.parametrize("fails", [False, True])
async def test_a_client_joins_a_download_and_repeats_a_failed_one(world, node, fails):
    upstream, running = world.upstream, mirror_of(node).cache.running.by_path

    async def respond(incoming):
        if incoming.path == NEW and upstream.requests[NEW] == 1:
            await eventually(lambda: running[NEW[1:]].waits)
            if fails:
                return Response(status=503)
        return upstream.file_response(incoming, incoming.path)

    async def download():
        await eventually(lambda: upstream.requests[NEW])
        assert (await request(node, NEW)).body == upstream.files[NEW]

    upstream.outage = respond
    await asyncio.gather(release(world, node, needs=[]), download())
    assert (upstream.requests[NEW], unrequested(node)) == (1 + fails, set())


async def test_a_corrupt_tarball_is_rejected_and_retried_with_a_backoff(world, node):
    world.upstream.stale[NEW] = b"<html>"
    await release(world, node)
    for _ in range(6):
        await follow(world, node)
    assert (world.upstream.requests[NEW], mirror_of(node).index.get(NEW[1:])) == (4, None)


@pytest.mark.parametrize("route", ["/repo", ""])
async def test_nothing_is_read_ahead_from_a_hub(world, node, route):
    url = node.hub.url
    roots = NO_ROOTS if route else {}
    branch = await world.start("branch", upstream_url=url, upstream_repo_url=url + route, **roots)
    await install(branch, "web-1.0.0")
    await release(world, node, branch)
    await follow(world, node, branch)
    assert (unrequested(node), unrequested(branch)) == (WALKED, set())


async def test_read_ahead_waits_while_half_of_the_connections_are_in_use():
    async def read_ahead():
        async with slots.hold("read-ahead"):
            pass

    slots = ConnectionSlots(4)
    async with slots.hold("urgent"):
        async with slots.hold("archive"):
            waiting = asyncio.create_task(read_ahead())
            await asyncio.sleep(0)
            assert not waiting.done()
        await waiting


async def test_background_downloads_get_a_connection_in_the_order_of_their_priority():
    async def download(priority):
        async with slots.hold("fill", priority):
            order.append(priority)

    slots, order = ConnectionSlots(2), []
    async with slots.hold("urgent"):
        waiting = asyncio.gather(*map(download, (Priority.REST, Priority.NEW_RELEASE)))
        await asyncio.sleep(0)
    await waiting
    assert order == [Priority.NEW_RELEASE, Priority.REST]


async def test_a_rule_stops_a_download_that_waits_for_a_connection(world, node, monkeypatch):
    upstream = mirror_of(node).upstream
    connect = upstream.spare_connection

    @asynccontextmanager
    async def late_connection(*arguments):
        await add_rules(node, "deny web == 1.0.1")
        async with connect(*arguments):
            yield

    monkeypatch.setattr(upstream, "spare_connection", late_connection)
    await release(world, node, needs=[])
    assert world.upstream.requests[NEW] == 0
    assert (await request(node, f"/repo{NEW}")).status == 403
