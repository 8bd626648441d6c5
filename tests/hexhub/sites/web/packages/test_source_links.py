"""A package links to its declared source, and so does a README's link to a file that it lacks."""

import gzip
import html
import re
from unittest.mock import patch

import pytest

from hexhub.domain.catalog import declared_sources
from hexhub.formats.packages import tarball
from tests.hexhub.browser import Browser
from tests.hexhub.packages import crafted, metadata, plain_tar
from tests.support.packages import docs_archive

REPOSITORY = "https://github.com/acme/shop"
SOURCE = {"source_url": REPOSITORY, "source_ref": "ledger/v1", "source_directory": "libs/ledger"}
BLOB, FILES = f"{REPOSITORY}/blob/ledger/v1", "/packages/ledger/1.0.0/files"
TEXT = b"""[file](lib/a.ex#L1) [folder](lib/) [guide](guides/intro.md#start "Title")
[other](CONTRIBUTING.md#a) [script](<bin/a b.sh>) [up](../../LICENSE) [root](/Makefile)
[shared](../CHANGELOG.md) [beyond](../../../../issues) `<a href="/packages/ledger/1.0.0/files/sample">`
"""


def ledger(**more):
    files = {"README.md": TEXT, "CHANGELOG.md": TEXT, "lib/a.ex": b"", "LICENSE": b""}
    contents = gzip.compress(plain_tar(files))
    return crafted(metadata("ledger", files=list(files), **more), contents=contents)


async def links(browser, query=""):
    text = (await browser.get(f"/packages/ledger{query}")).text.partition("<article")[2]
    assert f'&lt;a href="{FILES}/sample"' in text
    found = re.findall(r'<a(?: href="([^"]*)")?[^>]*>(\w+)</a>', text.partition("</article")[0])
    return {label: html.unescape(url) for url, label in found}


@pytest.mark.extended
@pytest.mark.parametrize("query", ["", "?show=changelog"])
async def test_a_missing_file_leads_to_its_guide_or_else_to_the_source(hub, mara, query):
    await mara.publish(ledger(**SOURCE))
    expected = {
        "file": f"{FILES}/lib/a.ex#L1",
        "folder": f"{FILES}/lib",
        "guide": f"{BLOB}/libs/ledger/guides/intro.md#start",
        "other": f"{BLOB}/libs/ledger/CONTRIBUTING.md#a",
        "script": f"{BLOB}/libs/ledger/bin/a%20b.sh",
        "up": f"{BLOB}/LICENSE",
        "root": f"{BLOB}/Makefile",
        "shared": f"{BLOB}/libs/CHANGELOG.md",
        "beyond": "",
    }
    assert await links(Browser(hub), query) == expected
    docs = docs_archive({"index.html": b"", "intro.html": b"", "changelog.html": b""})
    await mara.post("/api/packages/ledger/releases/1.0.0/docs", data=docs)
    guide = f"{FILES}/guides/intro.md"
    assert await links(Browser(hub), query) == expected | {"guide": f"{guide}#start"}
    assert (await Browser(hub).get(guide)).location == "/docs/ledger/1.0.0/intro.html"


@pytest.mark.extended
async def test_without_a_source_no_link_leads_to_a_404(hub, mara):
    await mara.publish(ledger())
    found = {label: url for label, url in (await links(Browser(hub))).items() if url}
    assert found.keys() == {"file", "folder", "up", "shared"}
    assert {(await Browser(hub).get(url)).status for url in found.values()} == {200}


async def test_the_page_and_the_api_show_the_source_as_text(hub, mara):
    source = SOURCE | {"source_ref": "<b>"}
    await mara.publish(ledger(**source))
    page = (await Browser(hub).get("/packages/ledger")).text
    assert f'href="{REPOSITORY}/tree/%3Cb%3E/libs/ledger"' in page
    assert "&lt;b&gt; · libs/ledger" in page
    assert (await mara.get("/api/packages/ledger")).value["meta"]["source_url"] == REPOSITORY
    assert (
        source.items()
        <= (await mara.get("/api/packages/ledger/releases/1.0.0")).value["meta"].items()
    )


@pytest.mark.extended
async def test_a_mirrored_package_links_to_the_source_in_its_tarball(pair):
    assert (await pair.author.publish(ledger(**SOURCE))).status == 201
    docs = docs_archive({"index.html": b""})
    await pair.author.post("/api/packages/ledger/releases/1.0.0/docs", data=docs)
    assert (await pair.hub.nobody.get("/tarballs/ledger-1.0.0.tar")).status == 200
    assert (await links(Browser(pair.hub)))["other"] == f"{BLOB}/libs/ledger/CONTRIBUTING.md#a"
    assert (await Browser(pair.hub).get(f"{FILES}/other.md")).status == 404  # no open redirect


@pytest.mark.extended
async def test_the_pages_of_a_mirrored_package_parse_its_source_once(pair):
    await pair.author.publish(ledger(**SOURCE))
    assert (await pair.hub.nobody.get("/tarballs/ledger-1.0.0.tar")).status == 200
    await links(Browser(pair.hub))
    with patch.object(tarball, "read_head_metadata", wraps=tarball.read_head_metadata) as read:
        for query in ("", "?show=changelog"):
            assert (await links(Browser(pair.hub), query))["root"] == f"{BLOB}/Makefile"
    assert read.call_count == 0


@pytest.mark.extended
@pytest.mark.parametrize("attributes", ["", 'lang="de" ', 'title="a" id="b" lang="de" '])
async def test_file_and_package_links_are_resolved_after_any_attribute(hub, mara, attributes):
    text = f'<a {attributes}href="Makefile">a</a> <a {attributes}href="https://hex.pm/packages/ledger">b</a>'
    contents = gzip.compress(plain_tar({"README.md": text.encode()}))
    await mara.publish(
        crafted(metadata("ledger", files=["README.md"], **SOURCE), contents=contents)
    )
    page = (await Browser(hub).get("/packages/ledger")).text
    article = page.partition("<article")[2].partition("</article")[0]
    expected = [f"{BLOB}/libs/ledger/Makefile", f"{hub.hub.url}/packages/ledger"]
    assert re.findall(r'href="([^"]*)"', article) == expected


@pytest.mark.parametrize(
    "fields",
    [
        {"source_url": "javascript:alert(1)//a/b"},
        {"source_url": "https://user:secret@github.com/acme/shop"},
        {"source_url": f"{REPOSITORY}?token=secret"},
        {"source_url": [REPOSITORY]},
        {"source_ref": "../../../other/repository"},
        {"source_url": f"{REPOSITORY}/%2e%2e/%2e%2e/other/repository"},
        {"source_ref": "v1\n"},
        {"source_directory": "a" * 2049},
        {"source_url_pattern": "https://%{path}/file"},
    ],
)
def test_an_invalid_field_leaves_no_source(fields):
    assert declared_sources.parse(SOURCE | fields) is None


@pytest.mark.parametrize(
    ("fields", "url"),
    [
        ({"source_url": "https://gitlab.com/a/b/c.git"}, "https://gitlab.com/a/b/c/-/blob/HEAD/x"),
        (
            {"source_url": "https://bitbucket.org/a/b", "source_ref": "v1"},
            "https://bitbucket.org/a/b/src/v1/x",
        ),
        (
            {"source_url_pattern": "https://git.example.com/a/%{path}"},
            "https://git.example.com/a/x",
        ),
    ],
)
def test_a_file_url_follows_the_layout_of_its_host(fields, url):
    assert declared_sources.file_url(declared_sources.parse(fields), "x") == url
