"""Outbound connections: trusted authorities and proxies, against servers on loopback."""

from __future__ import annotations

import asyncio
import os
import ssl
from contextlib import AsyncExitStack
from pathlib import Path

import pytest
from aiohttp import ClientConnectorCertificateError, ClientHttpProxyError, web
from aiohttp.test_utils import RawTestServer

import hexhub
from hexhub.runtime.outbound.http_client import Client, NotAllowed, is_public, proxy_for
from hexhub.storage.s3.client import Bucket, new_client
from tests.hexhub.http import certificates


@pytest.fixture(autouse=True)
def no_proxy(monkeypatch):
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)


@pytest.fixture
async def urls(tmp_path, monkeypatch, aiohttp_raw_server):
    """A plain HTTP server, and HTTPS servers by who trusts them."""

    async def respond(request):
        return web.Response()

    found = {}
    for name in ("system", "company", "unknown", "plain"):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*certificates.write(tmp_path, name, name, "localhost"))
        server = await aiohttp_raw_server(respond, ssl=None if name == "plain" else context)
        found[name] = f"{server.scheme}://localhost:{server.port}"
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "system.pem"))
    return found


@pytest.fixture
async def client():
    async with AsyncExitStack() as stack:

        def create(**options):
            created = Client(user_agent="test", time_s=60, **options)
            stack.push_async_callback(created.close)
            return created

        yield create


async def test_a_ca_file_adds_to_the_system_authorities(urls, client, tmp_path):
    http = client(ca_file=tmp_path / "company.pem")
    for name in ("plain", "system", "company"):
        assert await http.get(urls[name], 10) == (200, b"")
    with pytest.raises(ClientConnectorCertificateError):
        await http.get(urls["unknown"], 10)


async def test_s3_trusts_the_same_authorities(urls, tmp_path):
    for name in ("system", "company"):
        bucket = Bucket(
            name="hub",
            endpoint=urls[name],
            path_style=True,
            access_key_id="test",
            secret_access_key="test",
            ca_file=tmp_path / "company.pem",
        )
        async with new_client(bucket, connect_s=60) as s3:
            assert (await s3.head_bucket(Bucket="hub"))["ResponseMetadata"]["HTTPStatusCode"] == 200


async def test_user_urls_use_the_proxy_only_for_allowed_https_hosts(urls, client, monkeypatch):
    requests = []

    async def refuse(reader, writer):
        requests.append((await reader.readuntil(b"\r\n\r\n")).split()[0])
        writer.write(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(refuse, "127.0.0.1", 0) as proxy:
        monkeypatch.setenv("ALL_PROXY", f"http://127.0.0.1:{proxy.sockets[0].getsockname()[1]}")
        with pytest.raises(NotAllowed):
            await client(allowed=is_public, proxy_https_only=True).get(urls["system"], 10)
        http = client(allowed=lambda address: True, proxy_https_only=True)
        assert await http.get(urls["plain"], 10) == (200, b"")
        with pytest.raises(ClientHttpProxyError):
            await http.get(urls["system"], 10)
    assert requests == [b"CONNECT"]


def test_no_proxy_matches_a_url_with_credentials(monkeypatch):
    monkeypatch.setenv("HTTPS_PROXY", "http://proxy.example.org")
    monkeypatch.setenv("NO_PROXY", "chat.example.org")
    assert proxy_for("https://user:password@chat.example.org/in") is None
    assert proxy_for("https://other.example.org") == "http://proxy.example.org"


def test_only_the_trust_store_builds_client_contexts():
    sources = Path(hexhub.__file__).parent.rglob("*.py")
    found = [path.name for path in sources if "create_default_context" in path.read_text("utf-8")]
    assert found == ["trust_store.py"]


@pytest.mark.parametrize("host", ["127.0.0.1:{port}", "127.0.0.1:x", ""])
async def test_proxy_errors_do_not_contain_the_password(client, monkeypatch, host):
    requests = []

    async def refuse(reader, writer):
        requests.append(await reader.readuntil(b"\r\n\r\n"))
        writer.write(b"HTTP/1.1 407 No\r\nContent-Length: 0\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(refuse, "127.0.0.1", 0) as proxy:
        address = host.format(port=proxy.sockets[0].getsockname()[1])
        monkeypatch.setenv("HTTPS_PROXY", f"http://user:secret@{address}")
        with pytest.raises((ClientHttpProxyError, ValueError)) as raised:
            await client().get("https://localhost:1/", 10)
    encoded = "dXNlcjpzZWNyZXQ="
    assert [encoded.encode() in each for each in requests] == [True] * ("port" in host)
    text = f"{raised.value} {raised.value!r}"
    assert ("secret" in text, encoded in text) == (False, False)


@pytest.mark.parametrize(
    ("location", "requested"),
    [("/a%7Eb?sig=x%2Fy%3Az", "/a%7Eb?sig=x%2Fy%3Az"), ("../a b", "/a%20b")],
)
async def test_a_redirect_keeps_the_encoding_of_a_signed_url(location, requested):
    async def respond(request):
        if request.path == "/start":
            return web.Response(status=302, headers={"Location": location})
        return web.Response(text=request.raw_path)

    client = Client(user_agent="test", time_s=30)
    async with RawTestServer(respond) as server:
        assert await client.get(server.make_url("/start"), 100, redirects=1) == (
            200,
            requested.encode(),
        )
        await client.close()


@pytest.mark.parametrize(
    ("host", "is_direct"),
    [
        ("s3.corp.example:9000", True),
        ("othercorp.example", False),
        ("192.0.2.7", True),
        ("192.0.2.200", False),
        ("[2001:db8::1]:8443", True),
    ],
)
def test_no_proxy_accepts_wildcards_and_networks(monkeypatch, host, is_direct):
    monkeypatch.setenv("https_proxy", "http://proxy.example.org")
    monkeypatch.setenv("no_proxy", "*.Corp.example, 192.0.2.0/25,2001:db8::/32")
    assert (proxy_for(f"https://{host}/") is None) == is_direct
