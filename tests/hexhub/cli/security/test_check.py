"""`hexhub check`: findings for a terminal, for programs and for code scanning."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from aiohttp import test_utils, web

from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import OPERATOR
from hexhub.formats.advisories import osv
from tests.hexhub.cli.commands import Node, Output, operated
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.support.locks import mix_lock
from tests.support.packages import tarball

FAILED, USAGE, REFUSED, AWAY = 1, 2, 5, 6


@pytest.fixture
async def node(tmp_path: Path, transport: str) -> AsyncIterator[Node]:
    async with operated(tmp_path, transport) as node:
        mara = await node.hub.user("mara")
        for version in ("1.0.0", "1.2.0"):
            await mara.publish(tarball("acorn", version, {"src/a.erl": b"-module(a).\n"}))
        entry = osv.read(advisory(summary="\x1b]0;owned\x07 leaks"))
        await node.hub.hub.store.transact(advisories.put, OPERATOR, [entry], node.hub.hub.now())
        yield node


async def check(node: Node, folder: Path, lock: bytes, *options: str) -> Output:
    (folder / "mix.lock").write_bytes(lock)
    return await node(
        "check", str(folder / "mix.lock"), *options, HEX_API_URL=f"{node.hub.url}/api"
    )


async def test_check_prints_findings_and_fails_at_the_threshold(node: Node, tmp_path: Path) -> None:
    bad, good = mix_lock({"acorn": "1.0.0"}), mix_lock({"acorn": "1.2.0"})
    by_default = await check(node, tmp_path, bad)
    assert (by_default.code, "--fail none" in by_default.err) == (REFUSED, True)
    reported = await check(node, tmp_path, bad, "--fail", "none")
    assert reported.code == 0
    assert reported.out.startswith("1 of 1 release in mix.lock has findings\n\nhigh: acorn 1.0.0\n")
    assert "\\x1b]0;owned\\x07 leaks" in reported.out
    assert (await check(node, tmp_path, bad, "--fail", "high")).code == REFUSED
    assert (await check(node, tmp_path, bad, "--fail", "critical")).code == 0
    fine = await check(node, tmp_path, good, "--fail", "low")
    assert (fine.code, fine.out) == (0, "1 release in mix.lock, nothing found\n")
    assert json.loads((await check(node, tmp_path, bad, "--json")).out)["worst"] == "high"
    sarif = json.loads((await check(node, tmp_path, bad, "--format", "sarif")).out)
    assert sarif["runs"][0]["results"][0]["level"] == "error"


async def test_a_release_that_the_hub_does_not_know_fails_by_default(node, tmp_path):
    output = await check(node, tmp_path, mix_lock({"acorn": "9.0.0"}))  # no advisory affects it
    assert (output.code, "high: acorn 9.0.0" in output.out) == (REFUSED, True), output
    assert "release not found" in output.out


async def test_an_invalid_lock_file_or_unreachable_hub_is_an_error(
    node: Node, tmp_path: Path
) -> None:
    rejected = await check(node, tmp_path, b"no lock file")
    assert rejected.code == FAILED
    assert "not a complete mix.lock, rebar.lock or manifest.toml" in rejected.err
    lock = str(tmp_path / "mix.lock")
    assert (await node("check", lock)).code == USAGE
    assert (await node("check", lock, "--hub", "http://127.0.0.1:1")).code == AWAY


async def test_sarif_has_the_path_from_the_git_root(node, tmp_path):
    for folder in (".git", "apps/shop"):
        (tmp_path / folder).mkdir(parents=True)
    output = await check(
        node, tmp_path / "apps/shop", mix_lock({"acorn": "1.0.0"}), "--format", "sarif"
    )
    assert '"uri":"apps/shop/mix.lock"' in output.out


@pytest.mark.extended
async def test_an_incomplete_check_exits_with_6(node, pair, tmp_path):
    pair.between.fault = "reset"
    arguments = (mix_lock({"pine": "1.0.0"}), "--hub", pair.hub.url, "--fail", "high")
    output = await check(node, tmp_path, *arguments)
    assert output.code == AWAY
    assert "pine 1.0.0 (the upstream is unavailable)" in output.out
    assert (await check(node, tmp_path, *arguments, "--allow-incomplete")).code == 0


async def test_accept_list_and_revoke(node):
    await node.hub.organization("acme", await node.hub.user("ada"))
    terms = ("CVE-2026-0001", "--reason", "Not reachable", "--expires", "2999-01-01")
    assert (await node("advisory", "accept", "acme/", *terms)).code == USAGE
    assert (await node("advisory", "accept", "acme/shop", *terms)).code == 0
    assert "Not reachable" in (await node("advisory", "accepted", "acme")).out
    assert "Not reachable" not in (await node("advisory", "accepted", "acme/blog")).out
    assert (await node("advisory", "revoke", "acme/shop", "cve-2026-0001")).code == 0
    assert json.loads((await node("advisory", "accepted", "acme", "--json")).out) == []


async def test_an_import_continues_after_bad_records_and_exits_with_10(node, tmp_path):
    lines = [
        json.dumps(advisory(id="A-1")),
        "{broken",
        '{"id": "A-2"}',
        json.dumps(advisory(id="A-3")),
    ]
    (tmp_path / "osv.jsonl").write_text("\n".join(lines))
    output = await node("advisory", "import", str(tmp_path / "osv.jsonl"))
    assert (output.code, output.out) == (10, "advisories: 2 read, 2 new or changed\n")
    assert "line 2 skipped" in output.err
    assert "line 3 skipped: A-2" in output.err


async def test_a_sign_in_page_of_a_proxy_does_not_pass(node, tmp_path):
    async def sign_in(request):
        return web.Response(text="<h1>Sign in</h1>", content_type="text/html")

    lock = tmp_path / "mix.lock"
    lock.write_text("%{}")
    async with test_utils.RawTestServer(sign_in) as proxy:
        output = await node("check", str(lock), "--fail", "low", "--hub", str(proxy.make_url("/")))
    assert (output.code, "did not return a check report" in output.err) == (AWAY, True)
