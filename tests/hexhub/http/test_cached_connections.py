"""Cached responses follow the connection's rules: request order and the idle timeout."""

import asyncio
import random
import socket
from contextlib import AsyncExitStack, asynccontextmanager
from types import SimpleNamespace

import pytest
import uvloop

from hexhub.http.dispatch import Dispatcher
from hexhub.http.response_cache import pending_misses
from hexhub.http.server import HttpServer, TransferredConnection
from hexhub.sites.shared.content import archives
from tests.hexhub import hubs
from tests.hexhub.raw import Wire, wire
from tests.support.packages import tarball
from tests.support.polling import eventually

BUSY_READER = SimpleNamespace(give_back=lambda *_: False)


def request(path):
    return f"GET {path} HTTP/1.1\r\nHost: hub\r\nUser-Agent: x\r\n\r\n".encode()


@pytest.fixture
def servers(monkeypatch):
    """The server of each accepted connection."""
    found, accept = [], HttpServer.__call__
    monkeypatch.setattr(HttpServer, "__call__", lambda self: found.append(self) or accept(self))
    return found


async def warm(hub, path):
    async with wire(hub.url) as client:
        for _ in range(2):
            client.send(request(path))
            assert (await client.read_response()).status == 200


@asynccontextmanager
async def connected(factory, pending=b""):
    ours, theirs = socket.socketpair()
    ours.sendall(pending)
    _, connection = await asyncio.get_running_loop().connect_accepted_socket(factory, theirs)
    client = Wire(*await asyncio.open_connection(sock=ours))
    try:
        yield client, connection
    finally:
        client.writer.close()


async def test_a_hit_never_overtakes_an_earlier_request(tmp_path, servers):
    async with hubs.running(tmp_path) as hub:
        await warm(hub, "/names")
        for iterations in range(6):
            async with connected(servers[0]) as (client, connection):
                connection.data_received(request("/packages/missing"))
                for _ in range(iterations):
                    await asyncio.sleep(0)
                connection.data_received(request("/names"))
                assert [(await client.read_response()).status for _ in range(2)] == [404, 200]
        assert servers[0].cache_hits > 1


def test_a_file_is_not_interrupted_on_a_connection_from_a_reader(tmp_path, servers):
    """Runs on uvloop, which ignores `pause_reading` inside `connection_made`."""
    path = "/tarballs/acorn-1.0.0.tar"
    package = tarball("acorn", "1.0.0", {"data": random.Random(1).randbytes(3 << 20)})

    async def scenario():
        async with hubs.running(tmp_path) as hub:
            await (await hub.user("mara")).request("POST", "/api/publish", data=package)
            await warm(hub, path)
            server, hits = servers[0], servers[0].cache_hits
            handed = TransferredConnection(request(path), 0.0, BUSY_READER)
            following = request("/packages/missing")
            async with connected(lambda: server.adopt_connection(handed), following) as (client, _):
                intact = (await client.read_response()).body == package
                assert intact
                assert (await client.read_response()).status == 404
                client.send(following)
                assert (await client.read_response()).status == 404
            assert server.cache_hits > hits

    uvloop.run(scenario())


async def test_an_idle_connection_is_closed_even_if_it_only_had_hits(
    tmp_path, servers, monkeypatch
):
    async with hubs.running(tmp_path) as hub:
        await warm(hub, "/names")
        monkeypatch.setitem(servers[0]._kwargs, "keepalive_timeout", 0.01)
        monkeypatch.setattr("hexhub.http.server.KEEPALIVE_S", 0.02)
        handed = TransferredConnection(request("/names"), 0.0, BUSY_READER)
        async with connected(lambda: servers[0].adopt_connection(handed)) as (client, _):
            assert (await client.read_response()).status == 200
            assert await client.closed()


@pytest.fixture
def handler(monkeypatch):
    """Records the credential of each download's handler, which waits until `resumed` is set."""
    state, serve = SimpleNamespace(callers=[], resumed=asyncio.Event()), archives.tarball

    async def paused(call, file):
        state.callers.append(call.actor.name)
        await state.resumed.wait()
        return await serve(call, file)

    monkeypatch.setattr(archives, "tarball", paused)
    monkeypatch.setattr(pending_misses, "WAIT_S", 600)
    return state


def waiting(server):
    return sum(bool(connection._waiting) for connection in server.connections)


async def test_identical_misses_share_a_handler_but_not_a_permission(tmp_path, servers, handler):
    path = "/repos/acme/tarballs/acorn-1.0.0.tar"
    async with hubs.running(tmp_path) as hub:
        mara, stranger = await hub.user("mara"), await hub.user("nils")
        await hub.organization("acme", mara)
        await mara.publish(tarball("acorn", "1.0.0", {"a": b""}), repository="acme")
        first = asyncio.create_task(mara.get(path))
        await eventually(lambda: handler.callers)
        others = asyncio.gather(*(each.get(path) for each in [mara, stranger] * 4))
        await eventually(lambda: waiting(servers[0]) == 8)

        handler.resumed.set()

        assert [each.status for each in [await first, *await others]] == [200, *[200, 404] * 4]
        assert (handler.callers, servers[0].pending_misses) == (["mara"], {})


@pytest.mark.parametrize("cause", ["timeout", "disconnect", "pipelining"])
async def test_a_request_stops_waiting_for_a_slow_miss(tmp_path, servers, handler, cause):
    download = request("/tarballs/missing-1.0.0.tar")
    async with hubs.running(tmp_path) as hub:
        await warm(hub, "/names")
        if cause == "timeout":
            pending_misses.WAIT_S = 0.01  # the fixture restores it
        async with connected(servers[0], download) as (first, _):
            await eventually(lambda: handler.callers)
            async with connected(servers[0]) as (second, connection):
                connection.data_received(download)
                assert (connection.busy, waiting(servers[0])) == (True, 1)
                if cause == "disconnect":
                    first.writer.close()
                elif cause == "pipelining":
                    second.send(request("/names"))
                await eventually(lambda: len(handler.callers) == 2)
                handler.resumed.set()
                assert (await second.read_response()).status == 404
                assert cause != "pipelining" or (await second.read_response()).status == 200


async def test_a_client_that_does_not_read_delays_nobody(tmp_path, servers, handler):
    path = "/tarballs/acorn-1.0.0.tar"
    async with hubs.running(tmp_path) as hub:
        mara = await hub.user("mara")
        body = tarball("acorn", "1.0.0", {"a": random.Random(1).randbytes(4 << 20)})
        await mara.publish(body)
        await warm(hub, "/names")
        slow, theirs = socket.socketpair()
        with slow:
            slow.sendall(request(path))
            await asyncio.get_running_loop().connect_accepted_socket(servers[0], theirs)
            await eventually(lambda: handler.callers)
            async with connected(servers[0], request(path)) as (second, _):
                await eventually(lambda: waiting(servers[0]) == 1)
                handler.resumed.set()
                assert (await second.read_response()).body == body


async def test_a_second_wait_has_the_deadline_of_the_first():
    loop, resumed = asyncio.get_running_loop(), asyncio.Event()
    miss = pending_misses.PendingMiss(pending := {}, "key", (changes := []).append)
    miss.wait(lambda: None, loop.time() + 600)
    miss.wait(resumed.set, loop.time())
    await asyncio.wait_for(resumed.wait(), 30)
    assert (pending, changes) == ({}, [1, 1, 1, -3])


async def test_waiters_for_an_uncacheable_response_continue_together(tmp_path, servers, handler):
    async with hubs.running(tmp_path) as hub:
        first_gate = handler.resumed
        responses = asyncio.gather(*(hub.nobody.get("/tarballs/none-1.0.0.tar") for _ in range(4)))
        await eventually(lambda: handler.callers and waiting(servers[0]) == 3)
        handler.resumed = asyncio.Event()
        first_gate.set()
        await eventually(lambda: len(handler.callers) == 4)
        handler.resumed.set()
        assert [each.status for each in await responses] == [404] * 4


async def test_a_health_check_overtakes_a_burst_of_misses(tmp_path, servers, handler, monkeypatch):
    """No handler ends, so a limit on running handlers would never start the last."""
    started_before_check, respond = [], Dispatcher.__call__

    def record(self, request):
        if request.path == "/health/read":
            started_before_check.append(len(handler.callers))
        return respond(self, request)

    monkeypatch.setattr(Dispatcher, "__call__", record)
    async with hubs.running(tmp_path) as hub, AsyncExitStack() as stack:
        await warm(hub, "/names")
        *builds, check = [await stack.enter_async_context(connected(servers[0])) for _ in range(61)]
        started_before_check.clear()

        for number, (_, connection) in enumerate(builds):
            connection.data_received(request(f"/tarballs/missing{number}-1.0.0.tar"))
        check[1].data_received(request("/health/read"))

        assert (await check[0].read_response()).status == 200
        assert started_before_check[0] < 10
        await eventually(lambda: len(handler.callers) == 60)
        handler.resumed.set()
        assert {(await client.read_response()).status for client, _ in builds} == {404}
