"""A custom upstream with its own URL, public key and optional API key."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest_asyncio

from hexhub.cli.diagnostics import checks_network
from hexhub.config import load
from tests.hexhub import faults, hubs
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.faults import Faults
from tests.hexhub.hubs import TestHub
from tests.hexhub.packages import package


@pytest_asyncio.fixture
async def closed(tmp_path: Path) -> AsyncIterator[tuple[TestHub, Faults, str]]:
    """A hub that serves nothing without a key, what stands before it, and a key for it."""
    async with (
        hubs.running(tmp_path / "closed", anonymous_read="false") as upstream,
        faults.fault_proxy(upstream.url) as between,
    ):
        author = await upstream.user("author")
        assert (await author.publish(package("pine"))).status == 201
        reader = await upstream.key("author", "repositories", "api:read")
        assert reader.authorization is not None
        yield upstream, between, reader.authorization


async def test_a_closed_hub_is_mirrored_with_its_url_public_key_and_api_key(
    tmp_path: Path, closed: tuple[TestHub, Faults, str]
) -> None:
    upstream, _, key = closed
    secret = tmp_path / "key"
    secret.write_text(key + "\n")
    settings = {"upstream_url": upstream.url, "upstream_auth_key_file": str(secret)}
    environ = {name.upper(): value for name, value in settings.items()}
    async with operated(tmp_path / "first", upstream_enabled="true", **settings) as node:
        shown = await node("mirror", "key", **environ)
        assert upstream.hub.keys.fingerprint in shown.out
        rejected = await node("mirror", "key", "SHA256:abc", **environ)
        assert (rejected.code, "not SHA256:abc" in rejected.err) == (7, True)
        done = await node("mirror", "key", upstream.hub.keys.fingerprint, **environ)
    pem = tmp_path / "first/data/upstream.pem"
    assert f"set UPSTREAM_PUBLIC_KEY_FILE={pem} " in done.out
    settings |= {"upstream_enabled": "true", "upstream_public_key_file": str(pem)}
    async with hubs.running(tmp_path / "hub", **settings) as hub:
        mara = await hub.user("mara")
        for path in ("/packages/pine", "/repo/packages/pine", "/api/packages/pine"):
            assert (await mara.get(path)).status == 200, path
            assert (await hub.nobody.get(path)).status in (401, 404), path
        assert (await mara.get("/tarballs/pine-1.0.0.tar")).body == package("pine")
        refused = await hub.nobody.get("/tarballs/pine-1.0.0.tar", User_Agent="Hex/2.5.0")
        assert refused.status == 404
        assert "HEXHUB_ANONYMOUS_READ" in refused.headers["x-hex-message"]
    async with hubs.running(tmp_path / "hub", anonymous_read="true", **settings) as hub:
        assert (await hub.nobody.get("/tarballs/pine-1.0.0.tar")).body == package("pine")


async def test_an_upstream_without_a_public_key_is_never_contacted(
    tmp_path: Path, closed: tuple[TestHub, Faults, str]
) -> None:
    _, between, _ = closed
    settings = {"upstream_enabled": "true", "upstream_url": between.url}
    async with hubs.running(tmp_path / "hub", **settings) as hub:
        mara = await hub.user("mara", admin=True, password="a good password")
        assert (await mara.publish(package("open"))).status == 201
        assert (await hub.nobody.get("/packages/open")).status == 200
        refused = await hub.nobody.get("/packages/pine")
        assert refused.status == 503
        assert b"hexhub mirror key SHA256:" in refused.body
        assert not (await hub.nobody.get("/health")).value["parts"]["upstream"]["ok"]
        browser = Browser(hub)
        await browser.sign_in("mara", "a good password")
        assert "hexhub mirror key SHA256:" in (await browser.get("/admin/upstream")).text
    assert between.total == 0
    config = load({"UPSTREAM_URL": between.url}, checkout=tmp_path)
    found = next(checks_network.check_upstream(config))
    assert (found.level, found.fix) == ("bad", "hexhub mirror key SHA256:…")
