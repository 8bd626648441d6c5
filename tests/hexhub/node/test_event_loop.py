"""A slow reader receives a whole response from a TLS server that then closes the connection."""

import asyncio
import random
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
import uvloop
from aiohttp import ClientPayloadError

from hexhub.node.event_loop import EventLoop
from hexhub.runtime.outbound import http_client
from tests.hexhub.http import certificates

BODY = random.Random(1).randbytes(3_000_000)
FRAMINGS = {
    "length": b"Content-Length: %d\r\n\r\n%s" % (len(BODY), BODY),
    "chunks": b"Transfer-Encoding: chunked\r\n\r\n%s0\r\n\r\n"
    % b"".join(b"2710\r\n%s\r\n" % BODY[at : at + 10_000] for at in range(0, len(BODY), 10_000)),
    "close": b"Connection: close\r\n\r\n" + BODY,
}


@contextmanager
def closing_server(folder, response):
    """Yield the port, the certificate, and a future that is done when the server has closed."""
    certificate, key = certificates.write(folder, "localhost")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)

    def respond():
        with context.wrap_socket(listener.accept()[0], server_side=True) as connection:
            connection.settimeout(60)
            connection.recv(65536)
            connection.sendall(response)

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(1) as pool:
        listener.settimeout(60)
        yield listener.getsockname()[1], certificate, pool.submit(respond)


async def let_the_loop_read():
    for _ in range(20):
        await asyncio.sleep(0)


def download_slowly(folder, response):
    async def download(port, certificate):
        client, body = http_client.Client(user_agent="test", time_s=60, ca_file=certificate), b""
        try:
            async with client.open("GET", f"https://localhost:{port}/") as received:
                async for piece in received.content.iter_chunked(50_000):
                    body += piece
                    await let_the_loop_read()
        finally:
            await client.close()
        return body

    with closing_server(folder, b"HTTP/1.1 200 OK\r\n" + response) as (port, certificate, _):
        return uvloop.run(download(port, certificate), loop_factory=EventLoop)


@pytest.mark.extended
@pytest.mark.parametrize("framing", FRAMINGS)
def test_an_http_response_is_complete(tmp_path, framing):
    body = download_slowly(tmp_path, FRAMINGS[framing])
    assert (len(body), body == BODY) == (len(BODY), True)


@pytest.mark.parametrize("framing", ["length", "chunks"])
def test_a_truncated_response_is_an_error(tmp_path, framing):
    with pytest.raises(ClientPayloadError):
        download_slowly(tmp_path, FRAMINGS[framing][:-100])


@pytest.mark.parametrize("start_tls", [False, True], ids=["direct", "as through a proxy"])
def test_a_paused_connection_retains_its_last_bytes(tmp_path, start_tls):
    async def receive(port, certificate, closed):
        context = ssl.create_default_context(cafile=certificate)
        reader, writer = await asyncio.open_connection(
            "localhost", port, ssl=None if start_tls else context
        )
        if start_tls:
            await writer.start_tls(context, server_hostname="localhost")
        writer.transport.pause_reading()
        writer.write(b"request")
        await asyncio.wrap_future(closed)
        await let_the_loop_read()
        writer.transport.resume_reading()
        try:
            return await reader.read()
        finally:
            writer.close()

    with closing_server(tmp_path, b"the last bytes") as server:
        assert uvloop.run(receive(*server), loop_factory=EventLoop) == b"the last bytes"
