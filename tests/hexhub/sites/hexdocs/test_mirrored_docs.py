"""Mirrored documentation, including Elixir's: its versions, links to it, and its prefetch."""

import re
from contextlib import AsyncExitStack
from dataclasses import replace
from unittest.mock import patch

import pytest

from tests.hexhub.browser import Browser
from tests.hexhub.cli.checked_commands import succeed
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import docs, package
from tests.support.elixir_docs import APPLICATIONS, BUILD_LIST, add_elixir
from tests.support.packages import docs_archive, tarball
from tests.support.source_registry import PEM, Registry

PASSWORD = "correct horse battery"
ENUM = "https://elixir.hexdocs.pm/Enum.html#map/2"
ONLINE = {
    ENUM: "/docs/elixir/Enum.html#map/2",
    "https://ex-unit.hexdocs.pm/1.9.0/A.html": "/docs/ex_unit/1.9.0/A.html",
    "https://hexdocs.pm/oak": "/docs/oak/",
    "https://hexdocs.pm/oak/1.0.0/A.html": "/docs/oak/1.0.0/A.html",
    "https://hexdocs.pm/oak/1.1.0/A.html?q=1": "/docs/oak/1.1.0/A.html?q=1",
    "https://hexdocs.pm/elm/A.html": "/docs/elm/A.html",
    "https://hex.pm/packages/elm/1.0.0": "/packages/elm/1.0.0",
}
NEVER = (
    "https://hexdocs.pm/unlisted/A.html",
    "https://hexdocs.pm/elixir/main/Enum.html",
    "https://hexdocs.pm/elixir/1.18/Enum.html",
    "https://hex.pm/packages/elixir",
    "https://hex.pm/packages/oak/private_package",
    "https://acme.hexorgs.pm/oak/A.html",
    "https://preview.hex.pm/preview/oak/1.0.0",
)
LINKS = [*ONLINE, *NEVER]
PAGE = "/repos/acme/docs/ledger/"


@pytest.fixture
def upstream():
    registry = Registry("hexpm")
    for version in ("1.0.0", "1.1.0"):
        registry.add(package("oak", version), docs=docs(f"oak {version}"))
    registry.add(package("oak", "1.2.0"))
    readme = {"README.md": b"<https://hexdocs.pm/oak> <https://hexdocs.pm/ledger>"}
    pages = {"index.html": b"<p>elm", "logo.png": b"logo"}
    registry.add(tarball("elm", "1.0.0", readme), docs=docs_archive(pages))
    add_elixir(registry, "1.9.0", "1.18.4")
    return registry.build()


@pytest.fixture
async def start(tmp_path, upstream):
    (tmp_path / "upstream.pem").write_bytes(PEM)
    async with AsyncExitStack() as stack:
        settings = {
            "upstream_enabled": "true",
            "upstream_url": stack.enter_context(upstream.serve()),
            "upstream_public_key_file": str(tmp_path / "upstream.pem"),
            "upstream_retry_delay": "1",
        }
        yield lambda **more: stack.enter_async_context(operated(tmp_path, **settings, **more))


@pytest.fixture
async def node(start):
    return await start()


@pytest.fixture
async def reader(node):
    """A key for a private page with all LINKS."""
    mara = await node.hub.user("mara")
    await node.hub.organization("acme", mara)
    await mara.publish(package("ledger"), repository="acme")
    page = "".join(f'<a href="{each}">' for each in LINKS).encode()
    path = "/api/repos/acme/packages/ledger/releases/1.0.0/docs"
    assert (await mara.post(path, data=docs_archive({"index.html": page}))).status == 201
    assert (await mara.get("/names")).status == 200
    return await node.hub.key("mara", "repositories")


def hrefs(response):
    return re.findall(r'<a href="([^"]+)"', response.body.decode())


async def rewritten(node, reader):
    node.hub.clock.advance(2)
    found = zip(LINKS, hrefs(await reader.get(PAGE)), strict=True)
    return {old: new.removeprefix(node.hub.hub.url) for old, new in found if old != new}


async def menu(node, name):
    node.hub.clock.advance(2)
    response = await node.hub.nobody.get(f"/docs/{name}/docs_config.js")
    return re.findall(r'"v([0-9.]+)"', response.body.decode())


def pause(node):
    mirror = node.hub.hub.mirror
    mirror.adjust(replace(mirror.upstream.settings, offline=True))


async def test_elixirs_applications_are_served_by_version(node, upstream):
    get = node.hub.nobody.get
    for name in APPLICATIONS:
        assert (await get(f"/docs/{name}/")).body.endswith(f"{name} 1.18.4".encode())
    assert (await get("/docs/mix/1.9.0/")).body.endswith(b"mix 1.9.0")
    assert await menu(node, "elixir") == ["1.18.4", "1.9.0"]
    missing = await get("/docs/elixir/9.9.9/Enum.html")
    assert (missing.status, hrefs(missing)[1]) == (404, "/docs/elixir/1.18.4/Enum.html")
    assert upstream.count("/packages/") == 0


async def test_without_a_list_of_builds_elixir_defaults_to_a_cached_version(node, upstream):
    del upstream.files[BUILD_LIST]
    missing = await node.hub.nobody.get("/docs/elixir/Enum.html")
    assert (missing.status, hrefs(missing)[0]) == (404, "https://hexdocs.pm/elixir/Enum.html")
    for path in ("/docs/elixir/1.9.0/", "/docs/elixir/"):
        assert (await node.hub.nobody.get(path)).body.endswith(b"elixir 1.9.0")
    assert b"Name one, as in /docs/elixir/" in missing.body
    assert (await node.hub.nobody.get("/docs/logger/")).body.endswith(b"logger 1.9.0")


async def test_only_documented_versions_are_offered(node):
    assert await menu(node, "oak/1.0.0") == ["1.1.0", "1.0.0"]
    missing = await node.hub.nobody.get("/docs/oak/1.2.0/A.html")
    assert missing.status == 404
    assert hrefs(missing)[:-2] == [f"/docs/oak/{each}A.html" for each in ("", "1.1.0/", "1.0.0/")]


async def test_an_uncached_version_offers_the_cached_ones(node, upstream):
    assert (await node.hub.nobody.get("/docs/oak/1.0.0/")).status == 200
    upstream.statuses["/docs/oak-1.1.0.tar.gz"] = 503
    uncached = await node.hub.nobody.get("/docs/oak/1.1.0/A.html")
    assert (uncached.status, "Retry-After" in uncached.headers) == (503, True)
    assert hrefs(uncached)[:-2] == ["/docs/oak/A.html", "/docs/oak/1.0.0/A.html"]
    pause(node)
    assert await menu(node, "oak") == ["1.0.0"]


async def test_an_offline_package_page_links_to_the_cached_docs_of_another_version(node):
    """An air-gapped hub has the documentation of the locked version, and no API response."""
    assert (await node.hub.nobody.get("/repo/packages/oak")).status == 200
    assert (await node.hub.nobody.get("/repo/docs/oak-1.0.0.tar.gz")).status == 200
    pause(node)
    page = (await Browser(node.hub).get("/packages/oak")).text
    assert "Documentation for 1.0.0" in page
    assert 'href="/docs/oak/1.0.0/"' in page


async def test_links_lead_to_the_hub_without_an_upstream_request(node, reader, upstream):
    assert ENUM not in await rewritten(node, reader)
    etag = (await reader.get(PAGE)).headers["ETag"]
    await reader.get(BUILD_LIST)
    node.hub.clock.advance(2 * 3600)  # the lists have expired
    upstream.requests.clear()
    assert await rewritten(node, reader) == ONLINE
    assert (await reader.get(PAGE, If_None_Match=etag)).status == 200
    assert not upstream.requests


async def test_hexpm_is_assumed_to_have_elixir_until_it_refuses_the_list(node, reader, upstream):
    upstream.statuses[BUILD_LIST] = 403
    with patch.object(node.hub.hub.mirror.trust, "has_hexpm_key", True):
        assert ENUM in await rewritten(node, reader)
        await reader.get("/docs/elixir/")
        node.hub.clock.advance(3600)
        assert ENUM not in await rewritten(node, reader)


async def test_without_the_upstream_only_links_to_cached_docs_are_rewritten(node, reader):
    await reader.get("/docs/oak/1.0.0/")
    cached = {
        "https://hexdocs.pm/oak": "/docs/oak/",
        "https://hexdocs.pm/oak/1.0.0/A.html": "/docs/oak/1.0.0/A.html",
    }
    node.hub.hub.mirror.upstream.circuit.open("an outage", 60)
    assert await rewritten(node, reader) == cached
    pause(node)
    other_version = {"https://hexdocs.pm/oak/1.1.0/A.html?q=1": "/docs/oak/A.html?q=1"}
    assert await rewritten(node, reader) == cached | other_version


async def test_a_withheld_name_is_neither_linked_nor_offered(node, reader):
    await reader.get(BUILD_LIST)
    eve = await node.hub.user("eve")
    await node.hub.organization("other", eve)
    assert (await eve.publish(package("elixir"), repository="other")).status == 201
    assert ENUM not in await rewritten(node, reader)
    withheld, unknown = [await reader.get(f"/docs/{name}/") for name in ("elixir", "unlisted")]
    assert (withheld.status, withheld.body) == (404, unknown.body)


async def test_a_reader_of_only_the_mirror_gets_no_docs_and_no_hosted_names(start):
    hub = (await start(anonymous_read="mirror")).hub
    await (await hub.user("mara", password=PASSWORD)).publish(package("ledger"))
    member, visitor = Browser(hub), Browser(hub)
    await member.sign_in("mara", PASSWORD)
    image = "/packages/elm/1.0.0/raw/guides/logo.png"
    assert (await member.get(image)).text == "logo"
    assert (await visitor.get(image)).status == 404
    for browser, link in ((member, hub.hub.url + "/docs/{}/"), (visitor, "https://hexdocs.pm/{}")):
        found = hrefs((await browser.get("/packages/elm")).answer)
        assert {link.format("oak"), link.format("ledger")} <= set(found)
    assert "/login" in (await visitor.get("/docs/elixir/")).location


@pytest.mark.extended
@pytest.mark.parametrize(("unpublished", "version"), [(None, "1.18.4"), ("1.18.4", "1.9.0")])
async def test_prefetch_includes_the_newest_documented_elixir(node, upstream, unpublished, version):
    for name in APPLICATIONS:
        upstream.files.pop(f"/docs/{name}-{unpublished}.tar.gz", None)
    await succeed(node, "add", "elm")
    assert upstream.count("elixir") == 0
    assert "skipped" not in await succeed(node, "add", "elm", "--with-docs")
    paths = [f"docs/{name}-{version}.tar.gz" for name in APPLICATIONS]
    assert node.hub.hub.mirror.prefetched.among(paths) == paths


@pytest.mark.extended
@pytest.mark.parametrize("status", [404, 503])
@pytest.mark.parametrize("path", [BUILD_LIST, "/docs/mix-1.18.4.tar.gz"])
async def test_prefetch_reports_unavailable_elixir_docs_and_succeeds(node, upstream, path, status):
    upstream.statuses[path] = status
    files = (await succeed(node, "add", "elm", "--with-docs"))["files"]
    (skipped,) = (row for row in files if row["status"] == "skipped")
    assert skipped["path"] == path[1:]
    assert skipped["reason"].startswith("Elixir's docs are not cached: ")
