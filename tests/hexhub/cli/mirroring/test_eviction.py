"""An eviction needs a confirmation if it is irreversible, and succeeds only once it is recorded."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec import structs

from cluster import DiskFull, NoQuorum
from hexhub.cli.framework import deleting
from hexhub.domain.core import audit
from hexhub.schema import CachedFile, Job
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import serving
from tests.hexhub.mirrors import mirroring
from tests.support.polling import eventually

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


def is_recorded(node):
    with node.hub.hub.store.view() as view:
        return view.get(CachedFile, TARBALL) is not None


def refuse_index_writes(node, patch):
    patch.setattr(node.hub.hub.mirror.index, "_write_rows", AsyncMock(side_effect=NoQuorum))


@pytest.mark.parametrize("selection", [["oak"], ["--path", TARBALL], ["--quota", "0"]])
async def test_the_command_fails_if_the_cluster_cannot_record_it(node, monkeypatch, selection):
    refuse_index_writes(node, monkeypatch)
    for _ in range(2):  # the repeat finds no file, although the table still has it
        done = await node("mirror", "evict", *selection)
        assert (done.code, "the cluster cannot write" in done.err) == (6, True)
    assert is_recorded(node)


async def test_the_pages_fail_if_the_cluster_cannot_record_it(node, browser, monkeypatch):
    def job():
        with node.hub.hub.store.view() as view:
            return next(view.scan(Job))

    prefetched = node.hub.hub.mirror.prefetched
    await prefetched.commit([TARBALL])
    refuse_index_writes(node, monkeypatch)
    page = await browser.send("/admin/cached-packages/oak", "/admin/cached-packages/oak/forget")
    assert (page.status, "the cluster cannot write" in page.text) == (503, True)
    await browser.send("/admin/cached-packages/oak", "/admin/cached-packages/evict")
    await eventually(lambda: job().state != "running")
    assert (job().state, is_recorded(node), await prefetched.paths()) == ("failed", True, [TARBALL])


@pytest.mark.parametrize("action", ["oak/forget", "evict"])
async def test_a_repeated_form_fails_until_it_is_recorded(node, browser, monkeypatch, action):
    page = await browser.open("/admin/cached-packages/oak")
    refuse_index_writes(node, monkeypatch)
    await node("mirror", "evict", "oak")
    repeated = await browser.submit(page, f"/admin/cached-packages/{action}")
    assert (repeated.status, "the cluster cannot write" in repeated.text) == (503, True)


async def test_an_eviction_waits_for_no_download_once_it_is_recorded(node, monkeypatch):
    mirror = node.hub.hub.mirror
    assert (await node("mirror", "evict", "oak")).code == 0
    monkeypatch.setattr(mirror.index, "wait_until_all_stored", wait := AsyncMock())
    await mirror.eviction.commit()
    wait.assert_not_awaited()


async def test_the_page_evicts_nothing_without_an_audit_event(node, browser, monkeypatch):
    monkeypatch.setattr(audit, "record", Mock(side_effect=DiskFull))
    page = await browser.send("/admin/cached-packages/oak", "/admin/cached-packages/oak/forget")
    assert (page.status, is_cached(node), is_recorded(node)) == (503, True, True)


async def test_an_eviction_succeeds_while_a_full_disk_refuses_other_rows(node, monkeypatch):
    index = node.hub.hub.mirror.index
    write_rows = index._write_rows

    async def write_only_evictions(batch):
        if any(each.row for each in batch.values()):
            raise DiskFull
        await write_rows(batch)

    monkeypatch.setattr(index, "_write_rows", write_only_evictions)
    index.put(structs.replace(index.get(TARBALL), path="tarballs/elm-1.0.0.tar"))
    assert (await node("mirror", "evict", "oak")).code == 0
    assert (is_recorded(node), index.backlog) == (False, 1)
