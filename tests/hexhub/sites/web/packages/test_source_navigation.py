"""Diff links and options, and the source view's sidebar."""

from __future__ import annotations

import re
from html import unescape

from hexhub.sites.web.packages import file_tree
from hexhub.storage.unpacked import Pack
from tests.hexhub.browser import Browser
from tests.support.packages import tarball

DIFF = "/diff/oak/1.0.0..1.1.0"
BEFORE = {"lib/oak.ex": b"a = 1\nb = 2\n", "lib/oak/root.ex": b"if a do\nb\nend\n", "z": b"z\n"}
AFTER = BEFORE | {"lib/oak.ex": b"  a  =  1\nb = 3\n", "lib/oak/root.ex": b"if a do\n\tb\nend\n"}


async def published(hub, mara):
    for version, files in (("1.0.0", BEFORE), ("1.1.0", AFTER), ("1.2.0", AFTER)):
        assert (await mara.publish(tarball("oak", version, files))).status == 201
    return Browser(hub)


def added_lines(page):
    rows = re.findall(r'<tr class="added">.*?<td>(.*?)</td>', page.text, re.DOTALL)
    return [unescape(re.sub("<[^>]*>", "", row)) for row in rows]


async def test_a_diff_can_ignore_whitespace_and_filter_files(hub, mara):
    browser = await published(hub, mara)
    assert added_lines(await browser.get(DIFF)) == ["  a  =  1", "b = 3", "\tb"]
    page = await browser.get(f"{DIFF}?w=1")
    assert added_lines(page) == ["b = 3"]
    assert "Only whitespace changed." in page.text
    assert page.form("/diff/oak").fields["w"] == "1"
    assert (await browser.get("/diff/oak?from=1.0.0&to=1.1.0&w=1")).location == f"{DIFF}?w=1"
    assert added_lines(await browser.get(f"{DIFF}?w=1&file=lib/oak.ex")) == ["b = 3"]

    page = await browser.get(f"{DIFF}?find=ROOT+lib")
    assert added_lines(page) == ["\tb"]
    assert "1 of 2 changed files matching" in page.text
    page = await browser.get(f"{DIFF}?find=%3Cb%3E")
    assert "0 of 2 changed files matching “&lt;b&gt;”" in page.text
    assert "No file changes" not in page.text
    assert (await browser.get("/diff/a%0Ab?from=1.0.0&to=1.1.0")).status == 302


async def test_versions_link_to_diffs_and_files_link_to_each_other(hub, mara):
    browser = await published(hub, mara)
    page = await browser.open("/packages/oak/versions")
    assert re.findall(r'href="(/diff/[^"]*)"', page.text) == ["/diff/oak/1.1.0..1.2.0", DIFF]
    page = await browser.get("/packages/oak/1.0.0/files/lib/oak/root.ex")
    sidebar = page.text.partition('<nav class="sidebar"')[2].partition("</nav>")[0]
    links = re.findall(r'href="/packages/oak/1.0.0/files/([^"]*)"\s*(aria-current)?', sidebar)
    assert links == [("lib/oak/root.ex", "aria-current"), ("lib/oak.ex", ""), ("z", "")]
    assert sidebar.count("<details open>") == 2


def visible(folder):
    """The paths of the entries that a tree renders."""
    for each in folder.folders:
        yield each.path
        if not each.closed:
            yield from visible(each)
    yield from (each.path for each in folder.files)


def test_the_sidebar_is_bounded_and_always_has_the_current_file(tmp_path):
    icons = [f"priv/icons/{number:04}.svg" for number in range(1500)]
    folders = [f"lib/{number:03}/{name}.ex" for number in range(400) for name in "ab"]
    deep = [f"{'d/' * depth}{number}" for depth in range(30) for number in range(70)]
    files = ((path, b"", 0o644, False, False) for path in (*icons, *folders, *deep))
    pack = Pack.build(files).save(tmp_path / "pack")
    for path in (icons[0], icons[700], icons[-1], folders[401], deep[0], deep[-1]):
        shown = list(visible(file_tree.sidebar(pack, path)))
        assert path in shown
        assert len(shown) <= 420
    (priv,) = (each for each in file_tree.sidebar(pack, icons[700]).folders if each.current)
    assert (len(priv.files), priv.omitted) == (60, 1440)
