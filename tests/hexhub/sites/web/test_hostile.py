"""Pages for malicious packages: file names, huge trees and content that is slow to render."""

from __future__ import annotations

import re
from html import unescape
from urllib.parse import quote, unquote
from xml.etree import ElementTree

import pytest

from hexhub.formats.text.control_characters import for_source
from tests.hexhub.hubs import Person, Response, TestHub
from tests.hexhub.packages import crafted, metadata
from tests.support.packages import docs_archive, tarball

pytestmark = pytest.mark.usefixtures("without_client_limits")

NAMES = (
    "plain.txt",
    "a b & c.txt",
    "<script>alert(1)</script>.md",
    '"quoted" onmouseover="alert(1)".md',
    "'single'.md",
    "%2e%2e%2fup.txt",
    "?query=1#fragment.txt",
    "{{ 7 * 7 }}.txt",
    "javascript:alert(1)",
    "-rf",
    "..hidden..",
    "new\nline.txt",
    "tab\tand\x07bell.txt",
    "\u202egnp.exe",
    "ünïcode 😀.ex",
    "a;b=c,d+e@f!$.txt",
    "/".join("d" * 40) + "/end.txt",
)


async def page(person: Person, path: str) -> Response:
    return await person.get(path, Accept="text/html")


async def publish(mara: Person, version: str, files: dict[str, bytes]) -> None:
    response = await mara.publish(tarball("evil", version, files))
    assert response.status == 201, response.body


@pytest.mark.extended
async def test_hostile_file_names_are_escaped_and_downloadable(hub: TestHub, mara: Person) -> None:
    files = {name: f"bytes of {at}\n".encode() for at, name in enumerate(NAMES)}
    await publish(mara, "1.0.0", files)
    await publish(mara, "1.1.0", {name: body + b"more\n" for name, body in files.items()})
    text = (await page(hub.nobody, "/packages/evil/1.0.0/files")).body.decode()
    links = re.findall(r'<a href="([^"]*/files/[^"]*)">([^<]*)</a>', text)
    shown = {for_source(name.rpartition("/")[2]) for name in NAMES}
    assert {unescape(name) for _, name in links} == shown
    for address, _ in links:
        path = unescape(address)
        name = unquote(path.partition("/files/")[2])
        assert re.fullmatch(r"/packages/evil/1\.0\.0/files/[\x21-\x7e]+", path)
        one = await page(hub.nobody, path)
        assert one.status == 200, name
        assert files[name].decode().strip() in re.sub("<[^>]*>", "", one.body.decode())
        raw = await hub.nobody.get(path.replace("/files/", "/raw/", 1))
        assert raw.body == files[name]
        assert raw.headers["Content-Type"] == "text/plain; charset=utf-8"
        assert "sandbox" in raw.headers["Content-Security-Policy"]
        _is_text_alone(one.body.decode())
    _is_text_alone(text)
    diff = await page(hub.nobody, "/diff/evil/1.0.0..1.1.0")
    assert diff.status == 200
    _is_text_alone(diff.body.decode())


def _is_text_alone(text: str) -> None:
    assert "<script>alert" not in text
    assert " onmouseover=" not in text.replace("&#34; onmouseover=", "")
    assert 'href="javascript' not in text


async def test_docs_with_hostile_file_names_are_served(hub: TestHub, mara: Person) -> None:
    await publish(mara, "1.0.0", {"a": b"a"})
    pages = {f"{at}/{name}": name.encode() for at, name in enumerate(NAMES)} | {"index.html": b"x"}
    response = await mara.post("/api/packages/evil/releases/1.0.0/docs", data=docs_archive(pages))
    assert response.status == 201, response.body

    for path, body in pages.items():
        response = await hub.nobody.get(f"/docs/evil/1.0.0/{quote(path)}")
        assert (response.status, response.body.endswith(body)) == (200, True), path
    found = (await hub.nobody.get("/docs/evil/sitemap.xml")).body
    assert b"<script" not in found


async def test_control_characters_in_a_description_are_neutralized(
    hub: TestHub, mara: Person
) -> None:
    described = {"description": "\x1b[32mgreen\x1b[0m \u202eneerg"}
    assert (await mara.publish(crafted(metadata("colours", **described)))).status == 201
    for path in ("/feeds/releases.xml", "/feeds/packages/colours.xml"):
        feed = ElementTree.fromstring((await hub.nobody.get(path)).body)
        (summary,) = feed.iter("{http://www.w3.org/2005/Atom}summary")
        assert summary.text == "␛[32mgreen␛[0m neerg"
    for path in ("/packages/colours", "/packages", "/"):
        body = (await page(hub.nobody, path)).body.decode()
        assert "␛[32mgreen␛[0m neerg" in body, path
        assert "\x1b" not in body
    meta = (await mara.get("/api/packages/colours")).value["meta"]
    assert meta["description"] == described["description"]


@pytest.mark.extended
async def test_bidirectional_overrides_are_shown_visibly_in_source(
    hub: TestHub, mara: Person
) -> None:
    await publish(mara, "1.0.0", {"a.ex": b"one = 1\n", "README.md": "a\u202eb\x07".encode()})
    await publish(mara, "1.1.0", {"a.ex": "one = \u202e2 \x1b\n".encode()})
    for path in ("/packages/evil/1.1.0/files/a.ex", "/diff/evil/1.0.0..1.1.0"):
        body = re.sub("<[^>]*>", "", (await page(hub.nobody, path)).body.decode())
        assert "[U+202E]2 ␛" in body, path
        assert "\u202e" not in body
        assert "\x1b" not in body
    assert "ab␇" in (await page(hub.nobody, "/packages/evil/1.0.0")).body.decode()


async def test_a_long_description_is_cut_in_feeds(hub: TestHub, mara: Person) -> None:
    await mara.publish(crafted(metadata("long", description="x" * 60_000)))
    assert len((await hub.nobody.get("/feeds/releases.xml")).body) < 4_000


async def test_large_file_lists_and_diffs_are_limited(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hexhub.sites.web.packages.file_tree.SHOWN_MAX", 20)
    monkeypatch.setattr("hexhub.sites.web.packages.diff.FILES_MAX", 5)
    files = {f"lib/{number}.ex": b"a" for number in range(60)}
    await publish(mara, "1.0.0", files | {"mix.exs": b"a"})
    await publish(mara, "1.1.0", dict.fromkeys(files, b"b") | {"mix.exs": b"a"})
    top = (await page(hub.nobody, "/packages/evil/1.0.0/files")).body.decode()
    assert '<a class="folder" href="/packages/evil/1.0.0/files/lib">' in top
    assert "/files/lib/" not in top
    listed = (await page(hub.nobody, "/packages/evil/1.0.0/files/lib")).body.decode()
    assert listed.count("/files/lib/") == 20
    assert "Page 1 of 3" in listed
    for number in (2, 3):
        part = await page(hub.nobody, f"/packages/evil/1.0.0/files/lib?page={number}")
        listed += part.body.decode()
    assert {f"/files/{name}" in listed for name in files} == {True}
    assert (await page(hub.nobody, "/packages/evil/1.0.0/files/lib?page=4")).status == 404
    diff = (await page(hub.nobody, "/diff/evil/1.0.0..1.1.0")).body.decode()
    assert diff.count('<details class="file"') == 5
    assert "60 files changed" in diff
    assert diff.count("?file=lib/") == 55


async def test_deeply_nested_folders_get_separate_pages(hub: TestHub, mara: Person) -> None:
    deep = {"/".join("d" * depth) + "/a": b"a" for depth in range(1, 45)}
    await publish(mara, "1.0.0", deep)
    top = await page(hub.nobody, "/packages/evil/1.0.0/files")
    assert top.status == 200
    below = re.findall(r'class="folder" href="([^"]+)"', top.body.decode())[-1]
    assert (await page(hub.nobody, below)).status == 200


async def test_a_readme_is_plain_text_until_it_is_rendered(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    await publish(mara, "1.0.0", {"README.md": b"*soon*", "a.ex": b"def a"})
    monkeypatch.setattr(hub.timings, "render_wait_s", 0.0)
    first = (await page(hub.nobody, "/packages/evil")).body.decode()
    assert "data-follows" in first
    assert "*soon*" in first
    source = "/packages/evil/1.0.0/files/a.ex"
    assert b'data-follows=".code"' in (await page(hub.nobody, source)).body
    monkeypatch.setattr(hub.timings, "render_wait_s", 60.0)
    drawn = (await page(hub.nobody, "/packages/evil")).body.decode()
    assert "<em>soon</em>" in drawn
    assert "data-follows" not in drawn
    assert b'class="kd"' in (await page(hub.nobody, source)).body


@pytest.mark.extended
async def test_content_that_is_too_slow_to_render_falls_back_to_plain_text(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Markdown, highlighting and comparing that would take minutes."""
    # The worker must get this much CPU time in about a second, even on a busy machine.
    monkeypatch.setattr(hub.timings, "render_s", 0.03)
    slow = "x" + " " * 200_000 + "end of it"
    lines = "\n".join(f"{number % 7}" for number in range(9_000))
    files = {"README.md": b"![" * 80_000 + b"end of it", "slow.md": slow.encode()}
    await publish(mara, "1.0.0", files | {"b.txt": lines.encode()})
    await publish(mara, "1.1.0", files | {"b.txt": lines[::-1].replace("\n", "\nq\n").encode()})
    readme = await page(hub.nobody, "/packages/evil")
    assert b"This README is too complex to render." in readme.body
    assert b"![![" in readme.body
    file = await page(hub.nobody, "/packages/evil/1.0.0/files/slow.md")
    assert b"end of it" in file.body
    shown = file.body.partition(b'class="code"')[2].partition(b"</table>")[0]
    assert b"<span" not in shown
    diff = await page(hub.nobody, "/diff/evil/1.0.0..1.1.0")
    assert diff.status == 200
    assert b"b.txt" in diff.body
