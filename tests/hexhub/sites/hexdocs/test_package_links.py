"""Links to packages on this hub stay on this hub."""

from __future__ import annotations

import gzip
from pathlib import Path

import pytest

from hexhub.sites.shared.urls.package_links import TRACKED_NAMES_MAX
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person, TestHub
from tests.support.packages import Requirement, docs_archive, tarball

FOOTER = (
    '<a href="https://hex.pm/packages/ledger/1.0.0" class="footer-hex-package">Hex Package</a>'
    '<a href="https://preview.hex.pm/preview/ledger/1.0.0">Hex Preview</a>'
    '(<a href="https://preview.hex.pm/preview/ledger/1.0.0/show/lib/a.ex">current file</a>)'
)
PAGE = f"<!DOCTYPE html><title>ledger</title><footer>{FOOTER}</footer>" + "<p>text" * 200


REWRITTEN = {
    "https://hex.pm/packages/ledger": "/packages/acme/ledger",
    "http://www.hex.pm/packages/ledger#x": "/packages/acme/ledger#x",
    "https://hex.pm/packages/ledger/1.0.0": "/packages/acme/ledger/1.0.0",
    "https://hex.pm/packages/acme/my_core": "/packages/acme/my_core",
    "https://preview.hex.pm/preview/ledger/1.0.0": "/packages/acme/ledger/1.0.0/files",
    "https://preview.hex.pm/preview/ledger/1.0.0/show/lib/a.ex": "/packages/acme/ledger/1.0.0/files/lib/a.ex",
    "https://hexdocs.pm/ledger": "/repos/acme/docs/ledger/",
    "https://hexdocs.pm/my_core/1.0.0/A.html#t:t/0": "/repos/acme/docs/my_core/1.0.0/A.html#t:t/0",
    "https://my-core.hexdocs.pm/1.0.0/Ä.html": "/repos/acme/docs/my_core/1.0.0/Ä.html",
    "https://my-core.hexdocs.pm": "/repos/acme/docs/my_core/",
    "https://acme.hexorgs.pm/my_core/A.html": "/repos/acme/docs/my_core/A.html",
    "https://acme.hexdocs.pm/my_core/A.html": "/repos/acme/docs/my_core/A.html",
    "https://hexdocs.pm/other_app/A.html": "/repos/acme/docs/renamed/A.html",
    "https://hexdocs.pm/?packages=ledger%3A1.0.0&q=": "/search?packages=ledger%3A1.0.0&q=",
    "https://hexdocs.pm/forked/A.html": "/docs/forked/A.html",
}
UNCHANGED = (
    '<a href="https://hex.pm/packages/ledger_more">'
    '<a href="https://hex.pm/packages/other/1.0.0">'
    '<a href="https://elixir.hexdocs.pm/Enum.html">'
    '<a href="https://hex.pm.example/packages/ledger">'
    '<a href="https://ledger.hexdocs.pm.example/">'
    f'<a href="https://hexdocs.pm/{"a" * 255}">'
    "<code>curl https://hex.pm/packages/ledger</code>"
)


async def _release(user, repository, name, page=None, **metadata):
    package = tarball(name, "1.0.0", {"a": b"a"}, **metadata)
    assert (await user.publish(package, repository=repository)).status == 201
    if page is not None:
        docs = docs_archive({"index.html": page.encode(), "page.md": page.encode()})
        path = f"/api/repos/{repository}/packages/{name}/releases/1.0.0/docs"
        assert (await user.post(path, data=docs)).status == 201


@pytest.mark.extended
@pytest.mark.parametrize(
    ("file", "syntax"),
    [
        ("index.html", '<a href="{}">'),
        ("index.html", "<a href='{}'>"),
        ("index.html", '<button data-engine-url="{}">'),
        ("page.md", "[a]({})"),
        ("page.md", "<{}>"),
    ],
)
async def test_links_to_hosted_packages_are_rewritten_in_every_syntax(hub, mara, file, syntax):
    await hub.organization("acme", mara)
    for name in ("my_core", "renamed", "forked"):
        await _release(mara, "hexpm", name)
        await _release(mara, "acme", name)
    requirements = {
        "renamed": Requirement("1.0.0", app="other_app", repository="acme"),
        "forked": Requirement("1.0.0", repository="hexpm"),
    }
    page = "\n".join(["", *map(syntax.format, REWRITTEN), UNCHANGED])
    await _release(mara, "acme", "ledger", page, requirements=requirements)
    reader = await hub.key("mara", "repositories")
    served = (await reader.get(f"/repos/acme/docs/ledger/{file}")).body.decode().splitlines()
    expected = [*(syntax.format(hub.hub.url + path) for path in REWRITTEN.values()), UNCHANGED]
    assert served[-len(expected) :] == expected


@pytest.mark.extended
@pytest.mark.parametrize("other_links", [0, TRACKED_NAMES_MAX])
@pytest.mark.parametrize(
    ("source", "target"), [("hexpm", "hexpm"), ("acme", "acme"), ("acme", "hexpm")]
)
async def test_cached_page_follows_the_linked_package(hub, mara, source, target, other_links):
    await hub.organization("acme", mara)
    names = ["core", *(f"other{number}" for number in range(other_links))]
    await _release(
        mara, source, "ledger", "".join(f'<a href="https://hexdocs.pm/{name}/">' for name in names)
    )
    reader, path = await hub.key("mara", "repositories"), f"/repos/{source}/docs/ledger/"
    before = await reader.get(path)
    etag = before.headers["ETag"]
    assert (await reader.get(path, If_None_Match=etag)).status == 304
    await _release(mara, target, "core")
    assert b"/docs/core/" in (await reader.get(path)).body
    assert (await reader.get(path, If_None_Match=etag)).status == 200
    assert (await mara.delete(f"/api/repos/{target}/packages/core/releases/1.0.0")).status == 204
    assert (await reader.get(path)).body == before.body


@pytest.mark.parametrize("source", ["hexpm", "other"])
async def test_links_do_not_reveal_another_organizations_packages(hub, mara, source):
    for name in ("acme", "other"):
        await hub.organization(name, mara)
    page = '<a href="https://hexdocs.pm/core/"><a href="https://acme.hexdocs.pm/core/">'
    await _release(mara, source, "ledger", page)
    reader, path = await hub.key("mara", "repositories"), f"/repos/{source}/docs/ledger/"
    before = await reader.get(path)
    await _release(mara, "acme", "core")
    after = await reader.get(f"{path}index.html")
    assert (after.body, after.headers["ETag"]) == (before.body, before.headers["ETag"])


async def _publish(person: Person, repository: str | None = None) -> None:
    assert (
        await person.publish(tarball("ledger", "1.0.0", {"a": b"a"}), repository=repository)
    ).status == 201
    prefix = f"/repos/{repository}" if repository else ""
    docs = docs_archive({"index.html": PAGE.encode(), "plain.html": b"<p>no link" * 100})
    path = f"/api{prefix}/packages/ledger/releases/1.0.0/docs"
    assert (await person.post(path, data=docs)).status == 201


async def test_pages_keep_their_compression_and_their_etag(hub: TestHub, mara: Person) -> None:
    await _publish(mara)
    plain = await hub.nobody.get("/docs/ledger/")
    small = await hub.nobody.get("/docs/ledger/", Accept_Encoding="gzip")
    assert gzip.decompress(small.body) == plain.body
    assert b"hex.pm" not in plain.body
    assert f'href="{hub.hub.url}/packages/ledger/1.0.0"'.encode() in plain.body
    again = await hub.nobody.get("/docs/ledger/", If_None_Match=plain.headers["ETag"])
    assert (again.status, again.body) == (304, b"")


async def test_private_docs_link_to_the_hub_instead_of_hexpm(hub: TestHub) -> None:
    mara = await hub.user("mara", password="a good password")
    await hub.organization("acme", mara)
    await _publish(mara, "acme")
    browser = Browser(hub)
    await browser.sign_in("mara", "a good password")
    there = (await browser.get("/repos/acme/docs/ledger/")).location
    page = await browser.get(there.removeprefix(hub.hub.url))
    assert "/packages/acme/ledger/1.0.0/files/lib/a.ex" in page.text
    assert "hex.pm" not in page.text


async def test_links_on_the_docs_host_point_to_the_hub(tmp_path: Path) -> None:
    async with hubs.running(tmp_path, docs_host="docs.example") as hub:
        await _publish(await hub.user("mara"))
        host = {"Host": "docs.example"}
        for takes in ({}, {"Accept-Encoding": "gzip"}):
            page = await hub.nobody.request("GET", "/ledger/", headers=host | takes)
            body = gzip.decompress(page.body) if takes else page.body
            assert f'"{hub.hub.url}/packages/ledger/1.0.0"'.encode() in body
            other = await hub.nobody.request("GET", "/ledger/plain.html", headers=host | takes)
            body = gzip.decompress(other.body) if takes else other.body
            assert body.endswith(b"</script>" + b"<p>no link" * 100)
        top = await hub.nobody.request("GET", "/", headers=host)
        assert top.headers["Location"] == f"{hub.hub.url}/docs"
