"""Importing advisories from a feed URL."""

from __future__ import annotations

import io
import json
import ssl
import zipfile
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web

from hexhub.domain.catalog import advisories
from hexhub.errors import Malformed
from hexhub.services.security_checks.advisory_feed import AdvisoryFeed
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.http import certificates
from tests.hexhub.hubs import TestHub


@dataclass
class Address:
    """A server that gives an export."""

    url: str = ""
    status: int = 200
    body: bytes = b""
    asked: list[str] = field(default_factory=list)
    """What requests asked for; a whole URL when this is their proxy."""


@pytest.fixture
async def address(aiohttp_raw_server) -> Address:
    address = Address()

    async def handle(request: web.BaseRequest) -> web.Response:
        address.asked.append(request.raw_path)
        if request.raw_path == "/moved":
            return web.Response(status=302, headers={"Location": "/all.zip"})
        return web.Response(status=address.status, body=address.body)

    server = await aiohttp_raw_server(handle)
    address.url = str(server.make_url("/all.zip"))
    return address


def feed(hub: TestHub, address: Address) -> AdvisoryFeed:
    return AdvisoryFeed(hub.hub.node, address.url, hub.hub.now)


async def test_the_feed_imports_each_advisory_once(hub: TestHub, address: Address) -> None:
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        for n in range(45):
            archive.writestr(f"EEF-{n}.json", json.dumps(advisory(id=f"EEF-{n}")))
    address.body = packed.getvalue()

    assert await feed(hub, address).fetch() == 45
    assert await feed(hub, address).fetch() == 0
    with hub.hub.store.view() as view:
        assert len(advisories.list_all(view)) == 45


@pytest.mark.parametrize("body", [b"", b"<html>", b"PK\x03\x04", b"[" * 100_000])
async def test_an_invalid_feed_imports_nothing(hub: TestHub, address: Address, body: bytes) -> None:
    address.body = body
    with suppress(Malformed):
        assert await feed(hub, address).fetch() == 0
    with hub.hub.store.view() as view:
        assert advisories.list_all(view) == []


async def test_the_feed_follows_a_redirect(hub: TestHub, address: Address) -> None:
    address.body = json.dumps(advisory()).encode()
    address.url = address.url.replace("/all.zip", "/moved")
    assert await feed(hub, address).fetch() == 1
    assert address.asked == ["/moved", "/all.zip"]


async def test_the_feed_uses_the_proxy_from_the_environment(
    hub: TestHub, address: Address, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("http_proxy", address.url.removesuffix("/all.zip"))
    monkeypatch.delenv("no_proxy", raising=False)
    address.body = json.dumps(advisory()).encode()
    address.url = "http://osv.invalid/all.zip"
    assert await feed(hub, address).fetch() == 1
    assert address.asked == ["http://osv.invalid/all.zip"]


async def test_the_feed_trusts_a_configured_private_ca(
    hub: TestHub, address: Address, tmp_path: Path, aiohttp_raw_server
) -> None:
    certificate, key = certificates.write(tmp_path, "localhost")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)

    async def handle(request: web.BaseRequest) -> web.Response:
        return web.Response(body=json.dumps(advisory()).encode())

    server = await aiohttp_raw_server(handle, ssl=context)
    url = f"https://localhost:{server.port}/all.zip"
    with pytest.raises(aiohttp.ClientError):
        await AdvisoryFeed(hub.hub.node, url, hub.hub.now).fetch()
    assert await AdvisoryFeed(hub.hub.node, url, hub.hub.now, certificate).fetch() == 1


async def test_an_osv_index_is_rejected_with_the_export_url(hub: TestHub, address: Address) -> None:
    address.body = json.dumps([{"id": "EEF-1", "modified": "2026-01-01T00:00:00Z"}]).encode()
    with pytest.raises(Malformed, match=r"Hex/all\.zip"):
        await feed(hub, address).fetch()


async def test_a_feed_server_error_is_raised(hub: TestHub, address: Address) -> None:
    address.status = 500
    with pytest.raises(aiohttp.ClientError):
        await feed(hub, address).fetch()
