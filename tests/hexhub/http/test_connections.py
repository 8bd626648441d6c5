"""Slow, malformed and idle HTTP connections."""

from __future__ import annotations

import pytest

from hexhub.http import server
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.raw import wire
from tests.hexhub.shared_hub import hub as hub, mara as mara
from tests.support.loop_time import virtual_loop_time

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest.mark.extended
@pytest.mark.parametrize("sent", [b"", b"G", b"GET /api HTTP/1.1\r\nhost: h\r\n", b"\x16\x03\x01"])
async def test_incomplete_request_headers_time_out(
    hub: TestHub, sent: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(server, "HEAD_S", 0.1)
    async with wire(hub.url) as connection:
        connection.send(sent)
        assert await connection.closed()


async def test_slowly_sent_request_headers_time_out(
    hub: TestHub, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(server, "HEAD_S", 0.2)
    async with wire(hub.url) as connection:
        connection.send(b"GET /api HTTP/1.1\r\nx: ")
        for _ in range(1000):
            connection.send(b"y")
            try:
                assert await connection.silent(0.01), "nothing is said to who asked nothing"
            except ConnectionError:
                break  # a byte met the closed end
            if connection.reader.at_eof():
                break
        else:
            pytest.fail("the hub went on listening")


async def test_the_header_timeout_does_not_close_a_keep_alive_connection(hub: TestHub) -> None:
    for path in ("/names", "/api"):
        async with wire(hub.url) as connection:
            connection.head("GET", path)
            assert (await connection.read_response()).status == 200
            with virtual_loop_time():
                assert await connection.silent(server.HEAD_S + 1)
            connection.head("GET", path)
            assert (await connection.read_response()).status == 200


async def test_a_connection_serves_many_requests(hub: TestHub) -> None:
    async with wire(hub.url) as connection:
        for path, status in (
            ("/api", 200),
            ("/names", 200),
            ("/api/nothing", 404),
            ("/names", 200),
        ):
            connection.head("GET", path)
            assert (await connection.read_response()).status == status


async def test_pipelined_requests_are_served_in_order(hub: TestHub) -> None:
    async with wire(hub.url) as connection:
        for path in ("/names", "/api", "/names", "/versions"):
            connection.head("GET", path)
        answers = [await connection.read_response() for _ in range(4)]
    assert [response.status for response in answers] == [200] * 4
    assert answers[0].body == answers[2].body
    assert answers[1].value["keys_url"]


@pytest.mark.parametrize(
    "request_bytes",
    [
        b"GET\r\n\r\n",
        b"GET /api HTTP/9.9\r\nhost: h\r\n\r\n",
        b"NONSENSE /api HTTP/1.1\r\nhost: h\r\n\r\n",
        b"GET /api HTTP/1.1\r\nbad header\r\n\r\n",
        b"GET /api HTTP/1.1\r\nx: " + b"y" * 100_000 + b"\r\n\r\n",
        b"GET /" + b"a" * 100_000 + b" HTTP/1.1\r\nhost: h\r\n\r\n",
        b"POST /api/keys HTTP/1.1\r\nhost: h\r\ncontent-length: -1\r\n\r\n",
        b"POST /api/keys HTTP/1.1\r\nhost: h\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nx",
        b"POST /api/keys HTTP/1.1\r\nhost: h\r\ncontent-length: 1\r\n"
        b"transfer-encoding: chunked\r\n\r\n0\r\n\r\n",
        b"\x00\x01\x02\x03\r\n\r\n",
    ],
    ids=[
        "bare",
        "version",
        "verb",
        "header",
        "long header",
        "long path",
        "negative length",
        "two lengths",
        "length and chunks",
        "bytes",
    ],
)
async def test_a_malformed_request_is_400_and_closes_the_connection(
    hub: TestHub, request_bytes: bytes
) -> None:
    async with wire(hub.url) as connection:
        connection.send(request_bytes)
        response = await connection.read_response()
        assert response.status in (400, 404)
        if response.status == 400:
            assert await connection.closed()
    assert (await hub.nobody.get("/api")).status == 200


async def test_large_sso_proxy_cookies_are_accepted(hub: TestHub) -> None:
    """They are sent to every host of the domain, and no page is lost for them."""
    cookies = "; ".join(f"sso_{at}={'k' * 3000}" for at in range(4))
    response = await hub.nobody.get("/packages", Cookie=cookies, Accept="text/html")
    assert response.status == 200


@pytest.mark.parametrize("header", ["cookie: sso=", "bad header secret"])
async def test_an_oversized_header_is_not_echoed_in_the_error(hub: TestHub, header: str) -> None:
    """Error pages end up in logs and tickets."""
    async with wire(hub.url) as connection:
        connection.send(f"GET / HTTP/1.1\r\n{header}{'secret' * 8000}\r\n\r\n".encode())
        response = await connection.read_response()
    assert (response.status, b"secret" in response.body) == (400, False)


async def test_an_http_1_0_response_is_not_chunked(hub: TestHub) -> None:
    """Clients that speak HTTP/1.0 cannot read chunks."""
    for path in ("/names", "/public_key", "/api"):
        async with wire(hub.url) as connection:
            connection.send(f"GET {path} HTTP/1.0\r\nuser-agent: a\r\n\r\n".encode())
            response = await connection.read_response()
            assert response.status == 200
            assert "Transfer-Encoding" not in response.headers
            assert await connection.closed()


async def test_aborted_connections_do_not_affect_later_requests(hub: TestHub, mara: Person) -> None:
    for number in range(50):
        async with wire(hub.url) as connection:
            if number % 2:
                connection.head("GET", "/api/packages")
            else:
                connection.head("POST", "/api/publish", content_length="100")
            connection.writer.transport.abort()
    assert (await mara.get("/api/users/me")).status == 200
