"""Searching a list of packages or a project's dependencies, and fetching the missing docs."""

import html
import re
from types import SimpleNamespace

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import release_rules
from hexhub.services.search import fetch_queue, scope
from hexhub.sites.shared.content import scoped_search
from hexhub.sites.shared.content.scoped_search import Gap
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.cli.checked_commands import succeed
from tests.hexhub.cli.commands import operated
from tests.hexhub.mirrors import mirror_settings, mirroring
from tests.hexhub.services.search.searching import (
    call_tool,
    publish_docs,
    releases_in,
    search_page,
    sign_up,
)
from tests.hexhub.storage.conftest import cluster as cluster
from tests.support.elixir_docs import APPLICATIONS, add_elixir
from tests.support.locks import mix_lock
from tests.support.packages import docs_archive
from tests.support.polling import PATIENCE_S, eventually

PATIENT = {"hexhub_upstream_wait": "60000"}


@pytest.fixture
async def pair(tmp_path, upstream_keys):
    async with mirroring(tmp_path, upstream_keys, **PATIENT) as pair:
        pair.hub.clock.timings.search_wait_s = PATIENCE_S
        for name, version in (("oak", "1.0.0"), ("oak", "2.0.0"), ("elm", "1.0.0")):
            await publish_docs(pair.author, name, version)
        yield pair


@pytest.fixture
def settings(pair, upstream_keys):
    return mirror_settings(pair.between, upstream_keys) | PATIENT


def downloads(pair):
    return sorted(path for path in pair.between.requests.elements() if path.startswith("/docs/"))


async def test_a_search_fetches_the_named_packages_once(pair):
    sam, browser = await sign_up(pair.hub, "sam")
    await pair.hub.organization("acme", sam)
    for name in ("acme/core", "acme/other"):
        await publish_docs(sam, name)
    page = await search_page(browser, "q=kindling&packages=oak:1.0.0,Elm:latest,core:0.1")
    assert releases_in(page) == ["core/1.0.0", "elm/1.0.0", "oak/1.0.0"]
    assert "Searching in oak 1.0.0, elm 1.0.0, acme/core 1.0.0." in page
    found = await call_tool(sam, packages=["oak:2.0.0", "acme/other"])
    assert releases_in(found) == ["oak/1.0.0", "other/1.0.0"]
    assert releases_in(await search_page(browser, "q=kindling&package=core")) == ["core/1.0.0"]
    assert downloads(pair) == ["/docs/elm-1.0.0.tar.gz", "/docs/oak-1.0.0.tar.gz"]


async def test_a_version_without_docs_falls_back_to_the_latest(pair):
    await pair.publish("oak", "1.5.0")
    await pair.publish("bare", "1.0.0")
    found = await call_tool(pair.mara, packages=["oak:1.5.0", "bare"], package="elm")
    assert releases_in(found) == ["elm/1.0.0", "oak/2.0.0"]
    assert f"{Gap.UNAVAILABLE.value}: bare" in found


async def test_a_search_fetches_no_blocked_release(pair):
    for name, requirement in (("elm", None), ("oak", "== 2.0.0")):
        rule = release_rules.build_rule("deny", name, requirement, None, pair.hub.hub.now())
        await pair.hub.hub.store.transact(release_rules.add, OPERATOR, rule)
    found = await call_tool(pair.mara, packages=["oak:2.0.0", "elm"])
    assert f"{Gap.BLOCKED.value}: elm" in found
    assert downloads(pair) == ["/docs/oak-1.0.0.tar.gz"]


async def test_an_anonymous_search_fetches_nothing(pair):
    page = await search_page(Browser(pair.hub), "q=kindling&packages=oak")
    assert f"{Gap.SIGN_IN.value}: oak" in page
    assert "to search more documentation" in page
    assert f"{Gap.SIGN_IN.value}: oak" in await call_tool(pair.hub.nobody, package="oak")
    assert pair.between.total == 0


async def test_slow_downloads_are_pending_and_run_a_few_at_a_time(pair):
    names = [f"tree{n}" for n in range(fetch_queue.CONCURRENCY + 2)]
    for name in names:
        await publish_docs(pair.author, name)
    _, browser = await sign_up(pair.hub, "sam")
    await pair.get("/names")
    pair.between.hold()
    pair.between.requests.clear()
    pair.hub.clock.timings.search_wait_s = 0
    query = "q=kindling&packages=" + ",".join(names)
    page = await search_page(browser, query)
    assert f"{Gap.PENDING.value}: {', '.join(names)}" in page
    assert "No results yet" in page
    await eventually(lambda: pair.between.total >= fetch_queue.CONCURRENCY)
    assert "Nothing matches" not in await call_tool(pair.mara, packages=names)
    assert len(pair.between.requests) == fetch_queue.CONCURRENCY
    pair.between.gate.set()
    pair.hub.clock.timings.search_wait_s = PATIENCE_S
    assert len(releases_in(await search_page(browser, query))) == len(names)


async def test_each_search_starts_a_limited_number_of_downloads(pair, monkeypatch):
    monkeypatch.setattr(scoped_search, "FETCHES_MAX", 1)
    assert f"{Gap.PENDING.value}: elm" in await call_tool(pair.mara, packages=["oak", "elm"])
    assert downloads(pair) == ["/docs/oak-2.0.0.tar.gz"]
    assert len(releases_in(await call_tool(pair.mara, packages=["oak", "elm"]))) == 2


async def test_a_failed_download_is_reported_and_retried_later(pair):
    pair.between.fault, pair.between.only = "503", "/docs/"
    assert f"{Gap.FAILED.value}: elm" in await call_tool(pair.mara, package="elm")
    pair.between.fault, before = None, downloads(pair)
    assert f"{Gap.FAILED.value}: elm" in await call_tool(pair.mara, package="elm")
    assert downloads(pair) == before
    pair.hub.clock.advance(fetch_queue.RETRY_S)
    assert releases_in(await call_tool(pair.mara, package="elm")) == ["elm/1.0.0"]


async def test_downloads_count_against_the_rate_limit(pair, settings, tmp_path):
    limited = settings | {"rate_limits": "user=1", "behind_proxy": "127.0.0.1"}
    async with hubs.running(tmp_path / "limited", **limited) as hub:
        _, browser = await sign_up(hub, "sam")
        hub.clock.advance(60 - hub.clock.timestamp() % 60)
        page = await search_page(browser, "q=kindling&packages=oak,elm")
    assert f"{Gap.RATE_LIMITED.value}: elm" in page
    assert downloads(pair) == ["/docs/oak-2.0.0.tar.gz"]


async def test_a_package_that_the_index_has_no_room_for_is_not_pending(pair, monkeypatch):
    monkeypatch.setattr("hexhub.services.search.docs.KEPT_ITEMS_MAX", 0)
    assert f"{Gap.NOT_INDEXED.value}: elm" in await call_tool(pair.mara, package="elm")


async def test_a_search_fetches_the_docs_of_elixir(pair):
    add_elixir(
        SimpleNamespace(files=pair.between.replayed), "1.18.0", pages={"index.html": b"kindling"}
    )
    for name in APPLICATIONS:
        assert f"/docs/{name}/" in await call_tool(pair.mara, package=name)


async def test_cached_docs_of_elixir_are_searchable(pair):
    path = "/docs/ex_unit-1.18.0.tar.gz"
    pair.between.replayed[path] = docs_archive({"index.html": b"kindling"})
    assert (await pair.get(path)).status == 200
    await eventually(lambda: pair.hub.hub.search.docs.indexed)
    assert releases_in(await call_tool(pair.mara, package="ex_unit")) == ["ex_unit/1.18.0"]


async def test_a_project_page_links_to_a_search_that_fetches_only_hexpm_entries(pair):
    sam, browser = await sign_up(pair.hub, "sam")
    await pair.hub.organization("acme", sam)
    await publish_docs(sam, "acme/core")
    lock = mix_lock({"oak": "1.0.0", "acme/core": "1.0.0", "vendor/elm": "1.0.0"})
    await sam.put("/api/orgs/acme/projects/shop/lock", data=mix_lock({"elm": "1.0.0"}))
    await sam.put("/api/orgs/acme/projects/shop/lock?ref=next/2", data=lock)
    project = (await browser.get("/orgs/acme/projects/shop?ref=next/2")).text
    query = html.unescape(re.search(r'href="/search\?([^"]+)"', project)[1])
    form = (await browser.get(f"/search?{query}")).form("/search")
    assert form.fields == {"q": "", "project": "acme/shop", "ref": "next/2"}
    page = await search_page(browser, f"{query}&q=kindling")
    assert releases_in(page) == ["core/1.0.0", "oak/1.0.0"]
    assert f"{Gap.UNAVAILABLE.value}: vendor/elm" in page
    assert downloads(pair) == ["/docs/oak-1.0.0.tar.gz"]


async def test_invalid_scopes_are_reported(hub):
    sam, browser = await sign_up(hub, "sam")
    await hub.organization("acme", sam)
    page = await search_page(browser, "q=a&packages=<i>,/,:,../a,é," + "x" * 2000)
    assert f"{Gap.UNAVAILABLE.value}: &lt;i&gt;" in page
    many = await browser.get("/search?packages=" + "a," * (scope.PACKAGES_MAX + 1))
    assert (many.status, "List fewer packages" in many.text) == (400, True)
    for project in ("acme", "acme/<i>", "hexpm/a", "acme/none", "x" * 2000):
        assert (await browser.get(f"/search?project={project}")).status == 404
    assert "must be a list of strings" in await call_tool(sam, packages=[{"name": "oak"}])


@pytest.mark.release
async def test_an_offline_hub_searches_the_imported_docs_of_a_project(pair, settings, tmp_path):
    export = str(tmp_path / "export.tar")
    async with operated(tmp_path / "outside", **settings) as outside:
        await succeed(outside, "add", "oak@1.0.0", "--with-docs")
        await succeed(outside, "export", export)
    pair.between.requests.clear()
    async with operated(tmp_path / "inside", offline="true", **settings) as inside:
        inside.hub.clock.timings.search_wait_s = PATIENCE_S
        await succeed(inside, "import", export)
        sam, browser = await sign_up(inside.hub, "sam")
        await inside.hub.organization("acme", sam)
        lock = mix_lock({"oak": "1.0.0", "elm": "1.0.0"})
        await sam.put("/api/orgs/acme/projects/shop/lock", data=lock)
        page = await search_page(browser, "project=acme/shop&q=kindling")
        assert releases_in(page) == ["oak/1.0.0"]
        assert f"{Gap.OFFLINE.value}: elm" in page
        assert "kindling" in (await browser.get("/docs/oak/1.0.0/index.html")).text
        assert "- oak " in await call_tool(sam, "search_packages", query="license:Apache")
    assert pair.between.total == 0


@pytest.mark.release
async def test_every_member_searches_the_docs_that_one_fetched(pair, settings, cluster):
    await cluster.form(settings, settings, settings)
    key = (await cluster.members[0].client.user("sam")).authorization
    for member in reversed(cluster.members):
        member.client.clock.timings.search_wait_s = PATIENCE_S
        found = await call_tool(hubs.Person(member.client, "sam", key), packages=["oak", "elm"])
        assert releases_in(found) == ["elm/1.0.0", "oak/2.0.0"]
    assert downloads(pair) == ["/docs/elm-1.0.0.tar.gz", "/docs/oak-2.0.0.tar.gz"]


@pytest.mark.release
async def test_a_reader_process_does_not_repeat_an_earlier_result(settings, tmp_path):
    async with hubs.running(tmp_path / "readers", serving_mode="readers", **settings) as hub:
        _, browser = await sign_up(hub, "sam")
        for each, count in ((Browser(hub), 0), (browser, 1), (Browser(hub), 1)):
            assert len(releases_in(await search_page(each, "q=kindling&packages=elm"))) == count
