"""Diffs of encodings, line endings, file modes and symbolic links."""

from __future__ import annotations

import re
from html import unescape

import pytest

from tests.hexhub.hubs import Person, TestHub
from tests.support.packages import tarball

pytestmark = pytest.mark.extended

SCRIPT = b"#!/bin/sh\nexit 0\n"


async def text(hub: TestHub, path: str) -> str:
    response = await hub.nobody.get(path, Accept="text/html")
    assert response.status == 200
    return unescape(re.sub("<[^>]*>", "", response.body.decode()))


async def test_a_latin_1_source_is_shown_and_compared(hub: TestHub, mara: Person) -> None:
    for version, result in (("1.0.0", "quiet"), ("1.1.0", "loud")):
        source = f"%% by Jörg\n-module(a).\nf() -> {result}.\n".encode("latin-1")
        await mara.publish(tarball("oak", version, {"src/a.erl": source, "README": source}))
    diff = await text(hub, "/diff/oak/1.0.0..1.1.0")
    assert "f() -> loud." in diff
    shown = await text(hub, "/packages/oak/1.1.0/files/src/a.erl")
    assert "by Jörg" in shown
    assert "Latin-1" in shown
    assert "by Jörg" in await text(hub, "/packages/oak")
    raw = await hub.nobody.get("/packages/oak/1.1.0/raw/src/a.erl")
    assert raw.headers["Content-Type"] == "text/plain; charset=windows-1252"


async def test_a_diff_reports_mode_encoding_and_line_ending_changes(
    hub: TestHub, mara: Person
) -> None:
    before = {"run.sh": SCRIPT, "ends.ex": b"a\r\nb\r\n", "code.ex": "é\n".encode(), "last": b"a\n"}
    after = {"run.sh": SCRIPT, "ends.ex": b"a\nb\n", "code.ex": b"\xe9\n", "last": b"a"}
    await mara.publish(tarball("oak", "1.0.0", before, links={"link": "run.sh"}))
    await mara.publish(
        tarball("oak", "1.1.0", after, modes={"run.sh": 0o755}, links={"link": "last"})
    )
    diff = await text(hub, "/diff/oak/1.0.0..1.1.0")
    assert "5 files changed" in diff
    for message in (
        "Now executable: permissions 644 → 755.",
        "Line endings: CRLF → LF.",
        "Encoding: UTF-8 → Latin-1.",
        "Newline at end of file removed.",
        "Symbolic link. The diff shows its target.",
    ):
        assert message in diff


async def test_a_diff_reports_a_change_to_or_from_a_symlink(hub: TestHub, mara: Person) -> None:
    await mara.publish(tarball("oak", "1.0.0", {"a": b"a", "b": b"a"}))
    await mara.publish(tarball("oak", "1.1.0", {"a": b"a"}, links={"b": "a"}))
    await mara.publish(tarball("oak", "1.2.0", {"a": b"a", "b": b"a"}))
    assert "Changed to a symbolic link." in await text(hub, "/diff/oak/1.0.0..1.1.0")
    assert "No longer a symbolic link." in await text(hub, "/diff/oak/1.1.0..1.2.0")


async def test_non_executable_permission_changes_are_only_summarized(
    hub: TestHub, mara: Person
) -> None:
    await mara.publish(tarball("oak", "1.0.0", {"a": b"a", "b": b"b"}))
    await mara.publish(tarball("oak", "1.1.0", {"a": b"a", "b": b"b"}, modes={"a": 0o664}))
    diff = await text(hub, "/diff/oak/1.0.0..1.1.0")
    assert "contain identical files" in diff
    assert "Permissions differ for 1 file, such as a." in diff


async def test_symlinked_and_plain_text_readmes_are_shown(hub: TestHub, mara: Person) -> None:
    files = {"docs/intro.md": b"# Hello\n\n[more](more.md)", "docs/more.md": b""}
    await mara.publish(tarball("oak", "1.0.0", files, links={"README.md": "docs/intro.md"}))
    page = await hub.nobody.get("/packages/oak", Accept="text/html")
    assert b">Hello</h2>" in page.body
    assert b'href="/packages/oak/1.0.0/files/docs/more.md"' in page.body
    linked = await text(hub, "/packages/oak/1.0.0/files/README.md")
    assert "Symbolic link to docs/intro.md." in linked
    assert "# Hello" in linked
    await mara.publish(tarball("ash", "1.0.0", {"README.rst": b"Ash\n===\n"}))
    assert "Ash\n===" in await text(hub, "/packages/ash")
