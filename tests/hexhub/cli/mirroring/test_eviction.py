"""Evicting files that cannot be fetched again needs a confirmation."""

from dataclasses import replace

import pytest

from hexhub.cli.framework import deleting
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import serving
from tests.hexhub.mirrors import mirroring

pytestmark = pytest.mark.extended

TARBALL = "tarballs/oak-1.0.0.tar"


@pytest.fixture
async def node(tmp_path, upstream_keys):
    async with mirroring(tmp_path, upstream_keys) as pair, serving(pair.hub) as node:
        await pair.publish("oak", "1.0.0")
        assert (await pair.get(f"/{TARBALL}")).status == 200
        await pair.hub.hub.mirror.flush()
        yield node


@pytest.fixture
async def browser(node):
    await node.hub.user("root", password="a good password", admin=True)
    await (browser := Browser(node.hub)).sign_in("root", "a good password")
    return browser


def adjust(node, **settings):
    client = node.hub.hub.mirror.upstream
    client.adjust(replace(client.settings, **settings))


@pytest.fixture(params=["offline", "paused", "open", "failed"])
def obstacle(request, node):
    if request.param in ("open", "failed"):  # one failure leaves the circuit closed
        getattr(node.hub.hub.mirror.upstream.circuit, request.param)("status 503")
        return "is unavailable, so nothing will be fetched again"
    adjust(node, offline=True, paused=request.param == "paused")
    return f"is {request.param}, so nothing will be fetched again"


def is_cached(node):
    return node.hub.hub.mirror.cached.get(TARBALL) is not None


async def test_the_command_asks_first(node, obstacle, monkeypatch):
    for selection in (["oak"], ["--path", TARBALL]):
        refused = await node("mirror", "evict", *selection)
        assert (refused.code, obstacle in refused.err, "--yes" in refused.err) == (2, True, True)
    assert obstacle in (await node("mirror", "evict", "oak", "--dry-run")).out
    assert (await node("mirror", "evict", "--removed")).code == 0
    monkeypatch.setattr(deleting, "at_terminal", lambda: True)
    assert (await node("mirror", "evict", "oak", stdin="n\n")).code != 0
    assert is_cached(node)
    assert (await node("mirror", "evict", "oak", stdin="y\n")).code == 0
    assert not is_cached(node)


async def test_the_page_asks_first(node, browser, obstacle):
    for action in ("/admin/cached-packages/evict", "/admin/cached-packages/oak/forget"):
        page = await browser.send("/admin/cached-packages/oak", action)
        assert (page.status, obstacle in page.text, is_cached(node)) == (422, True, True)
    await browser.submit(page, action)
    assert not is_cached(node)


async def test_a_connected_hub_does_not_ask(node, browser):
    assert "on the next request" in (await browser.get("/admin/cached-packages")).text
    adjust(node, complete=True)
    for path in ("/admin/cached-packages", "/admin/cached-packages/oak"):
        assert "The complete mirror downloads removed files again" in (await browser.get(path)).text
    assert (await node("mirror", "evict", "oak")).code == 0
