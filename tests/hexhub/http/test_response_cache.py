"""Responses are identical with the cache, without it, and from reader processes."""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from datetime import timedelta
from itertools import accumulate, chain
from pathlib import Path

import pytest
from aiohttp.http_parser import SINGLETON_HEADERS
from aiohttp.web import ServerRunner, TCPSite
from hypothesis import given, settings, strategies as st

from hexhub import config
from hexhub.http.response_cache.request_matcher import layout_of, match_request
from hexhub.monitoring.metrics.page import Metrics
from hexhub.node import app
from tests.hexhub import hubs
from tests.hexhub.hubs import Person, TestHub
from tests.support.packages import docs_archive, tarball

pytestmark = pytest.mark.extended

LAST = b"GET /health/live HTTP/1.1\r\nHost: hub\r\nConnection: close\r\n\r\n"
NO_HTTP = re.compile(rb"HTTP/1\.0 400 .*", re.DOTALL)
"""The last answer to what is no HTTP: it quotes the bytes that had come by then."""
CHANGING = re.compile(rb"(X-Request-Id: [0-9a-f]{32}|Date: [^\r]+)\r\n")


@dataclass
class ServingModes:
    """One hub with three faces: with readers, with the cache only, and without."""

    hub: TestHub
    mara: Person
    stranger: Person
    ports: tuple[int, int, int]

    async def send_request(
        self, port: int, data: bytes, cuts: tuple[int, ...], last: bytes
    ) -> tuple[bytes, bool]:
        """Send bytes in pieces, then a last request that closes; all that comes, and whether it
        ended in order."""
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        receiving = asyncio.create_task(received(reader))
        with suppress(ConnectionError):
            for start, end in zip((0, *cuts), (*cuts, len(data)), strict=True):
                writer.write(data[start:end])
                await writer.drain()
                await asyncio.sleep(0.002)
            writer.write(last)
        response, in_order = await asyncio.wait_for(receiving, 120)
        writer.close()
        with suppress(ConnectionError):
            await writer.wait_closed()
        if not in_order:
            response = response[: response.rfind(b"\r\n") + 2]  # what is left of a line is no line
        return NO_HTTP.sub(b"HTTP/1.0 400", CHANGING.sub(b"", response)), in_order

    async def all(self, data: bytes, cuts: tuple[int, ...] = (), last: bytes = LAST) -> bytes:
        """Return the response, which is the same in every serving mode."""
        asking = (self.send_request(port, data, cuts, last) for port in self.ports)
        answers = await asyncio.gather(*asking)
        longest = max((response for response, _ in answers), key=len)
        for response, in_order in answers:
            # A reset may overtake what was sent before it.
            assert response == longest if in_order else longest.startswith(response)
        return longest


async def received(reader: asyncio.StreamReader) -> tuple[bytes, bool]:
    """All that comes until the end, and whether that was no reset."""
    found = b""
    try:
        while piece := await reader.read(65_536):
            found += piece
    except ConnectionError:
        return found, False
    return found, True


@asynccontextmanager
async def serving_modes(folder: Path) -> AsyncIterator[ServingModes]:
    async with AsyncExitStack() as stack:
        hub = await stack.enter_async_context(hubs.running(folder, serving_mode="readers"))
        mara, stranger = await hub.user("mara"), await hub.user("nils")
        await hub.organization("acme", mara)
        for version in ("1.0.0", "1.1.0"):
            await mara.publish(tarball("acorn", version, {"a": b"x" * 500}))
        await mara.publish(tarball("larch", "1.0.0", {"a": os.urandom(100_000)}))
        await mara.publish(tarball("hidden", "1.0.0", {"a": b"x"}), repository="acme")
        docs = docs_archive({"index.html": b"<p>Docs</p>" * 200, "app.css": b"p {}" * 200})
        for package in ("packages/acorn", "repos/acme/packages/hidden"):
            await mara.request("POST", f"/api/{package}/releases/1.0.0/docs", data=docs)
        ports = [int(hub.url.rpartition(":")[2])]
        for use_cache in (True, False):
            log, loaded = hubs.quiet_log(hub.faults), config.load({}, checkout=folder)
            server = app.public_site(loaded, hub.hub, Metrics(), log, use_cache=use_cache)
            runner = ServerRunner(server)
            await runner.setup()
            stack.push_async_callback(runner.cleanup)
            await TCPSite(runner, "127.0.0.1", 0).start()
            ports.append(runner.addresses[0][1])
        yield ServingModes(hub, mara, stranger, (ports[0], ports[1], ports[2]))
        assert not hub.faults, hub.faults[0]


@pytest.fixture
async def modes(tmp_path: Path) -> AsyncIterator[ServingModes]:
    async with serving_modes(tmp_path) as created:
        yield created


def head(method: str, path: str, *lines: str) -> bytes:
    return "\r\n".join([f"{method} {path} HTTP/1.1", "Host: hub", *lines, "", ""]).encode()


CACHED = head("GET", "/packages/acorn")
PATHS = st.sampled_from(
    [
        "/packages/acorn",
        "/names",
        "/versions",
        "/repo/packages/acorn",
        "/packages/none",
        "/tarballs/acorn-1.0.0.tar",
        "/tarballs/larch-1.0.0.tar",
        "//packages/acorn",
        "/packages/acorn/",
        "/packages/acorn?x=1",
        "/public_key",
        "/packages/%61corn",
        "/repo/versions",
        "/repos/acme/packages/hidden",
        "/repos/acme/names",
        "/repos/acme/tarballs/hidden-1.0.0.tar",
        "/api/packages/acorn",
        "/api/packages/acorn?_format=erlang",
        "/api/packages",
        "/docs/acorn/1.0.0/index.html",
        "/docs/acorn/app.css",
        "/repos/acme/docs/hidden/index.html",
        "/api/packages?search=acorn",
    ]
)
HEADERS = st.sampled_from(
    [
        "Accept: */*",
        "Accept: application/json",
        "Accept: application/vnd.hex+erlang",
        "Accept: text/plain",
        "accept:application/json",
        "User-Agent: x",
        "User-Agent: x",
        "User-Agent:",
        "If-None-Match: ",
        "If-None-Match: *",
        'If-None-Match: "no"',
        "If-Modified-Since: Wed, 25 Nov 2099 18:00:00 GMT",
        "Range: bytes=0-3",
        "Connection: keep-alive",
        "Content-Length: 0",
        "TE: ",
        "Authorization: nonsense",
        "Authorization: MEMBER",
        "Authorization: MEMBER",
        "Authorization: Bearer MEMBER",
        "Authorization: STRANGER",
        "Authorization:",
        "X-Odd: 1",
        "X-Forwarded-For: 10.0.0.1",
        "X-Forwarded-Proto: https",
        "Origin: http://else.where",
        "Accept-Encoding: gzip",
        "X-Request-Id: 0123456789012345678901234567890",
        "X-Request-Id: short",
        "Cookie: a=b",
        "Cookie: a=b; theme=dark",
        "X-Amzn-Trace-Id: Root=1",
        "Content-Type: application/json",
    ]
)


def repeats_singleton(lines: list[str]) -> bool:
    names = [line.lower().partition(":")[0] for line in lines]
    return any(names.count(name) > 1 for name in SINGLETON_HEADERS)


@st.composite
def requests(draw: st.DrawFn) -> bytes:
    """A valid request. One that repeats a singleton header belongs to `no_requests`."""
    method = draw(st.sampled_from(["GET", "GET", "GET", "HEAD", "POST"]))
    lines = st.lists(HEADERS, max_size=4).filter(lambda each: not repeats_singleton(each))
    return head(method, draw(PATHS), *draw(lines))


@st.composite
def no_requests(draw: st.DrawFn) -> bytes:
    """Bytes that are no HTTP. Alone: what aiohttp makes of others beside them is a matter of time."""
    repeated = ("User-Agent: x", "Content-Length: 0", "Content-Type: application/json")
    faults = [("get", "A: b"), ("GET", "Bad header"), ("GET", " a: b")]
    faults += [("GET", f"{line}\r\n{line}") for line in repeated]
    method, invalid = draw(st.sampled_from(faults))
    return head(method, draw(PATHS), *draw(st.lists(HEADERS, max_size=2)), invalid)


@dataclass
class Loop:
    """A loop that a property test may use again and again."""

    faces: ServingModes
    runner: asyncio.Runner

    def all(self, data: bytes, cuts: tuple[int, ...] = (), last: bytes = LAST) -> None:
        for word, person in (("MEMBER", self.faces.mara), ("STRANGER", self.faces.stranger)):
            data = data.replace(word.encode(), (person.authorization or "").encode())
        cuts = tuple(cut for cut in cuts if cut < len(data))
        self.runner.run(self.faces.all(data, cuts, last))


@pytest.fixture(scope="module")
def loop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Loop]:
    with asyncio.Runner() as runner:
        three = serving_modes(tmp_path_factory.mktemp("faces"))
        yield Loop(runner.run(three.__aenter__()), runner)
        runner.run(three.__aexit__(None, None, None))


def compared(loop: Loop, data: st.DataObject) -> None:
    sent = b"".join(data.draw(st.lists(requests(), min_size=1, max_size=3)))
    cuts = data.draw(st.lists(st.integers(1, len(sent) - 1), max_size=2, unique=True))
    loop.all(sent, tuple(sorted(cuts)))


@settings(max_examples=100, deadline=None, derandomize=True)
@given(st.data())
def test_cached_uncached_and_reader_responses_are_identical(
    loop: Loop, data: st.DataObject
) -> None:
    compared(loop, data)


@st.composite
def uploads(draw):
    """The pieces of a request whose body is a cached request. Some get an early error response."""
    method = draw(st.sampled_from(["POST", "PUT", "GET"]))
    path = draw(st.sampled_from(["/nothing", "/api/publish", "/api/oauth/token", "/names"]))
    kind = "Content-Type: application/" + draw(st.sampled_from(["json", "octet-stream"]))
    if draw(st.booleans()):
        return [head(method, path, kind, f"Content-Length: {len(CACHED)}"), CACHED]
    size = b"%x%b\r\n" % (len(CACHED), draw(st.sampled_from([b"", b";a=b"])))
    end = draw(st.sampled_from([b"\r\n0\r\n\r\n", b"\r\n0\r\nA: b\r\n\r\n"]))
    return [head(method, path, kind, "Transfer-Encoding: chunked"), size, CACHED, end]


@settings(max_examples=100, deadline=None, derandomize=True)
@given(st.lists(uploads() | st.just([CACHED]), min_size=1, max_size=3), st.data())
def test_the_cache_and_aiohttp_agree_on_message_boundaries(loop, messages, data):
    pieces = [CACHED, *chain.from_iterable(messages), CACHED]
    *ends, length = accumulate(map(len, pieces))
    pipelined = data.draw(st.sets(st.sampled_from(ends), max_size=3))
    splits = data.draw(st.sets(st.integers(1, length - 1), max_size=2))
    loop.all(b"".join(pieces), tuple(sorted(set(ends) - pipelined | splits)))


@settings(max_examples=100, deadline=None, derandomize=True)
@given(PATHS, st.lists(st.lists(HEADERS, max_size=3), min_size=2, max_size=3))
def test_a_response_is_reused_only_for_equivalent_headers(loop, path, variants):
    for lines in variants:
        loop.all(
            head(
                "GET",
                path,
                "User-Agent: x",
                *{
                    line.lower().partition(":")[0]: line for line in lines if "Agent" not in line
                }.values(),
            )
        )


@settings(max_examples=60, deadline=None, derandomize=True)
@given(no_requests())
def test_malformed_requests_get_identical_responses_in_every_mode(loop: Loop, sent: bytes) -> None:
    loop.all(sent, last=b"")


async def test_a_get_with_a_body_gets_identical_responses_in_every_mode(
    modes: ServingModes,
) -> None:
    request = head("GET", "/packages/acorn", "Content-Length: 3")
    for _ in range(3):
        assert (await modes.all(request + b"abc", (len(request),))).startswith(b"HTTP/1.1 200 ")


@pytest.mark.long
@settings(max_examples=3000, deadline=None, derandomize=True)
@given(st.data())
def test_many_random_requests_get_identical_responses_in_every_mode(
    loop: Loop, data: st.DataObject
) -> None:
    compared(loop, data)


@pytest.mark.parametrize(
    "step", [11, pytest.param(1, marks=pytest.mark.long)], ids=["some cuts", "every cut"]
)
async def test_a_fragmented_request_gets_identical_responses_in_every_mode(
    modes: ServingModes, step: int
) -> None:
    for path in ("/packages/acorn", "/repos/acme/packages/hidden"):
        request = head("GET", path, "Accept: */*", f"Authorization: {modes.mara.authorization}")
        for _ in range(3):
            await modes.all(request)
        for cut in range(1, len(request), step):
            assert (await modes.all(request, (cut,))).startswith(b"HTTP/1.1 200 ")


async def test_cache_hits_count_as_downloads(modes: ServingModes) -> None:
    for _ in range(3):
        assert (await modes.hub.nobody.get("/tarballs/acorn-1.0.0.tar")).status == 200
    assert (await modes.hub.nobody.request("HEAD", "/tarballs/acorn-1.0.0.tar")).status == 200
    await modes.hub.counted()
    await modes.hub.hub.counters.flush()
    modes.hub.clock.ahead = timedelta(days=1)
    release = (await modes.hub.nobody.get("/api/packages/acorn/releases/1.0.0")).value
    assert release["downloads"] == 3


async def test_a_publish_is_seen_by_the_next_request(modes: ServingModes) -> None:
    paths = ("/packages/acorn", "/versions", "/names", "/repo/packages/acorn", "/api/packages")
    for path in (*paths, "/repos/acme/names"):
        for _ in range(3):
            await modes.all(head("GET", path, "User-Agent: x"))
    await modes.mara.publish(tarball("acorn", "1.2.0", {"a": b"y"}))
    await modes.mara.publish(tarball("beech", "1.0.0", {"a": b"y"}))
    for path in paths:
        before = await modes.all(head("GET", path, "User-Agent: x"))
        assert before.startswith(b"HTTP/1.1 200 ")


async def test_a_replaced_tarball_is_never_sent_again(modes: ServingModes) -> None:
    path = "/tarballs/acorn-1.0.0.tar"
    first = (await modes.hub.nobody.get(path)).body
    assert (await modes.hub.nobody.get(path)).body == first
    second = tarball("acorn", "1.0.0", {"a": b"z" * 500})
    assert (await modes.mara.publish(second, replace=True)).status == 200
    assert (await modes.hub.nobody.get(path)).body == second


async def test_repeated_conditional_requests_return_304(modes: ServingModes) -> None:
    etag = (await modes.hub.nobody.get("/packages/acorn")).headers["ETag"]
    request = head("GET", "/packages/acorn", f"If-None-Match: {etag}")
    for _ in range(3):
        assert (await modes.all(request)).startswith(b"HTTP/1.1 304 ")


async def test_a_request_embedded_in_a_header_is_not_served(modes: ServingModes) -> None:
    await modes.all(head("GET", "/packages/acorn"))
    start = b"GET /names HTTP/1.1\r\nHost: hub\r\nX-Odd: "
    await modes.all(start + head("GET", "/packages/acorn"), (len(start),))


@settings(max_examples=400, deadline=None, derandomize=True)
@given(st.lists(HEADERS, max_size=4), st.sampled_from([b"", b"1", b"\n", b"\r\nRange: 1", b"\xff"]))
def test_a_layout_accepts_nothing_that_the_general_pattern_rejects(lines, inserted):
    request = head("GET", "/names", *lines)
    if match_request(request) is None:
        return
    pattern, groups = layout_of(request)
    assert pattern.fullmatch(request)
    for at in range(len(request) + 1):
        changed = request[:at] + inserted + request[at:]
        if match := pattern.fullmatch(changed):
            assert match.group(*groups) == match_request(changed).groups()
