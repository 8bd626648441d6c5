"""A file's first response enters the response cache, and hides no change during its download."""

import asyncio
from collections import Counter
from contextlib import asynccontextmanager

import pytest

from hexhub.http.dispatch import Dispatcher
from hexhub.runtime import burst
from tests.hexhub.mirror.release_checks import add_rules, open_world, poll, releases, settle
from tests.support.polling import eventually

ENTRY, TARBALL = "/packages/pine", "/tarballs/pine-1.0.0.tar"


@pytest.fixture
def handled(monkeypatch):
    counts, handle = Counter(), Dispatcher._handle

    async def counting(self, request, request_id):
        counts[request.raw_path] += 1
        return await handle(self, request, request_id)

    monkeypatch.setattr(Dispatcher, "_handle", counting)
    return counts


@asynccontextmanager
async def delaying(upstream, prefix):
    """Withhold the responses for these paths, as they were on arrival, until the block ends."""
    arrived, resumed = asyncio.Event(), asyncio.Event()

    async def respond(request):
        response = upstream.file_response(request, request.path)
        if request.path.startswith(prefix):
            arrived.set()
            await resumed.wait()
        return response

    upstream.outage = respond
    try:
        yield arrived
    finally:
        upstream.outage = None
        resumed.set()


@pytest.mark.parametrize("route", ["", "/repo"])
@pytest.mark.parametrize("rules", [(), ("advisory high",)], ids=["no rules", "rules"])
async def test_a_burst_runs_one_handler_per_file(tmp_path, handled, route, rules):
    async with open_world(tmp_path) as world:
        world.upstream.publish("pine", "1.0.0")
        node = await world.start("hub", serving_mode="hot")
        await add_rules(node, *rules)
        await node.hub.nobody.get("/names")
        await poll(node)
        answers = node.hub.hub.mirror.cache.answers
        for path in (route + ENTRY, route + TARBALL):
            before = answers.copy()
            responses = await asyncio.gather(*(node.hub.nobody.get(path) for _ in range(8)))
            await settle(node)  # storing and replicating the row invalidates nothing
            responses.append(await node.hub.nobody.get(path))

            assert Counter(each.headers["X-Cache"] for each in responses) == {"HIT": 8, "MISS": 1}
            assert len({each.body for each in responses}) == handled[path] == 1
            assert answers - before == {"hit": 8, "miss": 1}


@pytest.mark.parametrize("route", ["", "/repo"])
async def test_a_first_response_expires(tmp_path, route):
    async with open_world(tmp_path) as world:
        world.upstream.publish("pine", "1.0.0")
        node = await world.start("hub", serving_mode="hot")
        assert list(await releases(node.hub.nobody, route + ENTRY)) == ["1.0.0"]
        world.upstream.publish("pine", "1.1.0")
        await world.advance(hours=2)
        assert list(await releases(node.hub.nobody, route + ENTRY)) == ["1.0.0", "1.1.0"]


@pytest.mark.extended
@pytest.mark.parametrize("mode", ["hot", "readers"])
@pytest.mark.parametrize("path", [ENTRY, TARBALL])
@pytest.mark.parametrize("change", ["rule", "revocation", "removal", "eviction"])
async def test_another_members_change_during_the_download_applies(tmp_path, mode, path, change):
    async with open_world(tmp_path) as world:
        upstream, url = world.upstream, "/repo" + path
        for version in ("1.0.0", "1.1.0"):
            upstream.publish("pine", version)
        closed = {"anonymous_read": "false", "upstream_read_ahead": "0"}
        here = await world.start_member("a", serving_mode=mode, **closed)
        there = await world.start_member("b", **closed)
        client = await here.hub.user("mara")
        await add_rules(there, "advisory high")

        async def replicate():
            await settle(there)
            await here.hub.hub.store.barrier()
            here.hub.hub.store.notify_subscribers()

        await replicate()
        async with delaying(upstream, path) as arrived:
            downloads = asyncio.gather(*(client.get(url) for _ in range(4)))
            await arrived.wait()
            if change == "rule":
                await add_rules(there, "deny pine")
            elif change == "revocation":
                await there.hub.disable("mara")
            elif change == "removal":
                upstream.remove("pine", "1.0.0")
            await here.hub.hub.store.barrier()
        statuses = Counter(each.status for each in await downloads)
        await settle(here)
        await there.hub.hub.store.barrier()
        if change == "eviction":
            there.hub.hub.mirror.cache.evict(path[1:])
        elif change == "removal":
            await world.advance(minutes=5)
            await there.hub.hub.mirror.package("pine")
        await replicate()

        later = await client.get(url)
        if change == "rule":
            assert (statuses, later.status) == ({403: 4}, 403)
        elif change == "revocation":
            assert statuses[200] <= 1  # the first request was authorized before
            assert later.status == 404  # as for any anonymous request
        elif change == "eviction":
            assert (later.status, later.headers["X-Cache"]) == (200, "MISS")
        elif path == ENTRY:
            assert list(await releases(client, url)) == ["1.1.0"]
        else:
            uncached = await client.get(url, Connection="close")
            assert (later.status, later.body) == (uncached.status, uncached.body)
            assert TARBALL[1:] in here.hub.hub.mirror.index.removed


@pytest.mark.parametrize(("requests", "is_burst"), [(32, False), (burst.REQUESTS_MIN, True)])
async def test_read_ahead_yields_to_a_burst_but_not_to_one_build(tmp_path, requests, is_burst):
    async with open_world(tmp_path) as world:
        upstream = world.upstream
        upstream.publish("oak", "1.0.0")
        upstream.publish("pine", "1.0.0", needs={"oak": ">= 0.0.0"})
        node = await world.start("hub", serving_mode="hot")
        hub = node.hub.hub
        node.hub.clock.stop()
        async with delaying(upstream, ENTRY):
            downloads = asyncio.gather(*(node.hub.nobody.get(ENTRY) for _ in range(requests)))
            await eventually(lambda: hub.burst._requests == requests)
        assert {each.status for each in await downloads} == {200}
        await eventually(lambda: not hub.mirror.read_ahead.client_walks)

        assert (hub.burst.is_active, hub.burst._requests) == (is_burst, 0)
        assert upstream.requests["/packages/oak"] == (0 if is_burst else 1)
        node.hub.clock.advance(burst.LASTS_S)
        assert not hub.burst.is_active
