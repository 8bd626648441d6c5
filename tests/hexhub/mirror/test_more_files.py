"""Mirrored docs archives, builds of Hex and rebar3, and offline mode."""

from __future__ import annotations

import base64
import hashlib
from datetime import timedelta
from pathlib import Path

import pytest

from hexhub.mirror.operator_tasks import cache_export
from tests.hexhub.mirrors import Pair, mirroring
from tests.hexhub.packages import docs, package

pytestmark = pytest.mark.extended

BUILD = b"an archive of hex"
LIST = f"2.1.1,{hashlib.sha512(BUILD).hexdigest()},1.14.0\n".encode()
NEW_LIST = f"2.2.0,{hashlib.sha512(BUILD).hexdigest()},1.18.0,27\n".encode()
SIGNATURE = base64.encodebytes(b"s" * 256)


def _installs(pair: Pair) -> None:
    """Put builds at the upstream."""
    pair.between.replayed |= {
        "/installs/hex-1.x.csv": LIST,
        "/installs/hex-1.x.csv.signed": SIGNATURE,
        "/installs/hex.csv": NEW_LIST,
        "/installs/hex.csv.signed": SIGNATURE,
        "/installs/1.14.0/hex-2.1.1.ez": BUILD,
        "/installs/1.18.0/hex-2.2.0-otp-27.ez": BUILD,
    }


async def test_cached_upstream_docs_are_served_during_an_outage(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    archive = docs("pine")
    await pair.author.post("/api/packages/pine/releases/1.0.0/docs", data=archive)
    path = "/docs/pine-1.0.0.tar.gz"
    assert (await pair.get(path)).body == archive
    pair.between.fault = "reset"
    pair.hub.clock.ahead = timedelta(days=9)
    assert (await pair.get(path)).body == archive


async def test_an_invalid_docs_archive_is_502(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    pair.between.fault = "html"
    assert (await pair.get("/docs/pine-1.0.0.tar.gz")).status == 502


@pytest.mark.parametrize("base", ["", "/repo"])
async def test_client_builds_are_cached_and_served_during_an_outage(pair: Pair, base: str) -> None:
    _installs(pair)
    for path, body in list(pair.between.replayed.items()):
        response = await pair.get(base + path)
        assert (response.status, response.body) == (200, body)
    pair.between.fault = "reset"
    pair.hub.clock.ahead = timedelta(days=90)
    for path, body in pair.between.replayed.items():
        response = await pair.get(base + path)
        assert (response.status, response.body) == (200, body)


async def test_new_build_list_needs_no_signature(pair: Pair) -> None:
    _installs(pair)
    del pair.between.replayed["/installs/hex.csv.signed"]
    assert (await pair.get("/installs/hex.csv")).body == NEW_LIST
    assert (await pair.get("/installs/1.18.0/hex-2.2.0-otp-27.ez")).body == BUILD
    assert (await pair.get("/installs/hex.csv.signed")).status == 404


async def test_a_build_with_a_wrong_checksum_is_502(pair: Pair) -> None:
    _installs(pair)
    pair.between.replayed["/installs/1.14.0/hex-2.1.1.ez"] = b"something else"
    assert (await pair.get("/installs/1.14.0/hex-2.1.1.ez")).status == 502


async def test_an_unlisted_build_is_not_requested_upstream(pair: Pair) -> None:
    _installs(pair)
    assert (await pair.get("/installs/1.14.0/hex-9.9.9.ez")).status == 404
    assert (await pair.get("/installs/../../etc/passwd")).status == 404
    assert not [path for path in pair.between.requests if "9.9.9" in path or "etc" in path]


async def test_a_list_and_its_signature_are_renewed_together(pair: Pair) -> None:
    _installs(pair)
    await pair.get("/installs/hex-1.x.csv")
    new = LIST + LIST.replace(b"2.1.1", b"2.1.2")
    signature = base64.encodebytes(b"t" * 256)
    pair.between.replayed["/installs/hex-1.x.csv"] = new
    pair.between.replayed["/installs/hex-1.x.csv.signed"] = signature
    pair.hub.clock.ahead = timedelta(hours=3)
    assert (await pair.get("/installs/hex-1.x.csv")).body == new
    assert (await pair.get("/installs/hex-1.x.csv.signed")).body == signature


@pytest.mark.parametrize("body", [b"<html></html>", b"2.1.1,short,1.14.0\n", b"\xff\xfe"])
async def test_a_malformed_build_list_is_502(pair: Pair, body: bytes) -> None:
    _installs(pair)
    pair.between.replayed["/installs/hex-1.x.csv"] = body
    assert (await pair.get("/installs/hex-1.x.csv")).status == 502


async def test_offline_mode_sends_no_upstream_request(
    tmp_path: Path, upstream_keys: tuple[Path, Path]
) -> None:
    async with mirroring(tmp_path, upstream_keys, offline="true") as pair:
        await pair.publish("pine", "1.0.0")
        for path in ("/names", "/packages/pine", "/tarballs/pine-1.0.0.tar", "/installs/hex.csv"):
            response = await pair.get(path)
            assert response.status == 503
            assert b"OFFLINE" in response.body
        assert (await pair.get("/repo/names")).status == 200
        assert pair.between.total == 0


async def test_a_refused_connection_opens_the_circuit_without_retries(
    tmp_path: Path, upstream_keys: tuple[Path, Path]
) -> None:
    nowhere = "http://127.0.0.1:1"
    async with mirroring(
        tmp_path, upstream_keys, upstream_repo_url=nowhere, upstream_retry_delay="5000"
    ) as pair:
        pair.shorten_wait()
        assert (await pair.get("/packages/pine")).status == 503
        mirror = pair.hub.hub.mirror
        assert mirror is not None
        assert mirror.upstream.circuit.state == "open"
        assert mirror.upstream.results["failed"] == 2  # the name list and the package
        assert (await pair.get("/packages/larch")).status == 503
        assert mirror.upstream.results["failed"] == 2


async def _with_docs(pair: Pair, version: str, text: str) -> None:
    await pair.publish("pine", version)
    archive = docs(text)
    path = f"/api/packages/pine/releases/{version}/docs"
    assert (await pair.author.post(path, data=archive)).status == 201


async def test_upstream_docs_pages_are_served_before_and_during_an_outage(pair: Pair) -> None:
    await _with_docs(pair, "1.0.0", "old")
    await _with_docs(pair, "1.1.0", "new")
    for _ in range(2):
        assert b"new" in (await pair.get("/docs/pine/")).body
        assert b"old" in (await pair.get("/docs/pine/1.0.0/")).body
        assert b"v1.0.0" in (await pair.get("/docs/pine/docs_config.js")).body
        pair.between.fault = "reset"
        pair.hub.clock.ahead = timedelta(days=9)
    assert (await pair.get("/docs/pine/1.0.0/nothing.html")).status == 404


async def test_docs_default_to_the_newest_documented_release(pair: Pair) -> None:
    await _with_docs(pair, "1.0.0", "old")
    await pair.publish("pine", "1.1.0")
    assert b"old" in (await pair.get("/docs/pine/")).body


async def test_docs_of_a_private_name_are_not_requested_upstream(pair: Pair) -> None:
    await pair.hub.organization("acme", pair.mara)
    await pair.mara.publish(package("vault"), repository="acme")
    assert (await pair.get("/docs/vault/")).status == 404
    assert (await pair.get("/docs/unheard_of/")).status == 404
    assert not [path for path in pair.between.requests if "vault" in path or "unheard" in path]


async def test_mirror_mode_allows_anonymous_reads_of_upstream_packages_only(
    tmp_path: Path, upstream_keys: tuple[Path, Path]
) -> None:
    async with mirroring(tmp_path, upstream_keys, use_cache=True, anonymous_read="mirror") as pair:
        await pair.publish("pine", "1.0.0")
        await pair.mara.publish(package("mine"))
        for base in ("", "/repo"):
            for _ in range(2):
                assert (await pair.get(f"{base}/packages/pine")).status == 200
                assert (await pair.get(f"{base}/tarballs/pine-1.0.0.tar")).status == 200
                assert (await pair.get(f"{base}/packages/mine")).status == 404
                assert (await pair.get(f"{base}/tarballs/mine-1.0.0.tar")).status == 404
                assert (await pair.mara.get(f"{base}/packages/mine")).status == 200
        assert (await pair.get("/repo/names")).status == 404
        assert b"mine" not in (await pair.get("/names")).body
        assert (await pair.mara.get("/repo/names")).status == 200
        assert not pair.hub.faults


async def test_a_closed_hub_requires_credentials_for_the_mirror(
    tmp_path: Path, upstream_keys: tuple[Path, Path]
) -> None:
    async with mirroring(tmp_path, upstream_keys, anonymous_read="false") as pair:
        await pair.publish("pine", "1.0.0")
        for path in ("/packages/pine", "/repo/packages/pine", "/tarballs/pine-1.0.0.tar", "/names"):
            assert (await pair.mara.get(path)).status == 200
            assert (await pair.get(path)).status == 404
        assert (await pair.get("/api/packages/pine")).status == 401
        assert (await pair.get("/docs/pine/")).status != 200


async def test_an_empty_build_list_never_replaces_a_populated_one(pair: Pair) -> None:
    """A hub without an upstream answers so, and `mix deps.get` takes it as no news."""
    response = await pair.get("/installs/hex-1.x.csv")
    assert (response.status, response.body) == (200, b"")
    assert pair.between.requests["/installs/hex-1.x.csv"] == 1
    assert (await pair.get("/installs/1.14.0/hex-2.1.1.ez")).status == 404
    _installs(pair)
    pair.hub.clock.ahead += timedelta(hours=3)
    assert (await pair.get("/installs/hex-1.x.csv")).body == LIST
    pair.between.replayed["/installs/hex-1.x.csv"] = b""
    pair.hub.clock.ahead += timedelta(hours=3)
    assert (await pair.get("/installs/hex-1.x.csv")).body == LIST


async def test_an_export_fetches_the_build_that_its_newer_list_selects(pair):
    _installs(pair)
    old, new = (f"installs/1.18.0/hex-{each}-otp-27.ez" for each in ("2.2.0", "2.3.0"))
    await pair.get(f"/{old}")
    pair.between.replayed["/installs/hex.csv"] += NEW_LIST.replace(b"2.2.0", b"2.3.0")
    pair.hub.clock.ahead = timedelta(days=1)
    mirror = pair.hub.hub.mirror
    assert "newer build" in (await cache_export.refresh(mirror, old)).why
    pair.between.replayed[f"/{new}"] = BUILD
    pair.hub.clock.ahead = timedelta(days=2)
    assert (await cache_export.refresh(mirror, old)).why == ""
    pair.between.fault = "reset"
    assert (await pair.get(f"/{new}")).body == BUILD


async def test_gleam_resolves_a_cached_release_without_the_upstream_api(pair):
    await pair.publish("pine", "1.0.0")
    body = (await pair.get("/tarballs/pine-1.0.0.tar")).body
    pair.between.fault = "reset"
    path = "/api/packages/pine/releases/1.0.0"
    release = (await pair.hub.nobody.get(path, User_Agent="hexpm (5.0.0)")).value
    assert (await pair.get(path)).value == release
    assert (release["checksum"], release["meta"]["app"]) == (
        hashlib.sha256(body).hexdigest(),
        "pine",
    )
