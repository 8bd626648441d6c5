"""Elixir and OTP builds for setup-beam, verified against their listed checksums."""

from __future__ import annotations

import gzip
import hashlib
import io
import random
import zipfile
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta

import pytest

from tests.hexhub.faults import LOGIN_PAGE
from tests.hexhub.mirrors import Pair

COMMIT = "0f3c5e8d9b7a6c5d4e3f2a1b0c9d8e7f6a5b4c3d"
ELIXIR, OTP = b"an archive of Elixir", b"an archive of OTP" * 50_000
FOLDER = "/builds/otp/amd64/ubuntu-24.04"


def _line(name: str, body: bytes | None) -> str:
    digest = f" {hashlib.sha256(body).hexdigest()}" if body is not None else ""
    return f"{name} {COMMIT} 2025-06-01T10:20:30Z{digest}\n"


@pytest.fixture
def upstream_files(pair: Pair) -> dict[str, bytes]:
    """What the upstream has, by path."""
    elixir = _line("main", ELIXIR) + _line("v1.18.4-otp-27", ELIXIR) + _line("v1.0.0", None)
    pair.between.replayed |= {
        "/builds/elixir/builds.txt": elixir.encode(),
        "/builds/elixir/main.zip": ELIXIR,
        "/builds/elixir/v1.18.4-otp-27.zip": ELIXIR,
        f"{FOLDER}/builds.txt": _line("OTP-27.3", OTP).encode(),
        f"{FOLDER}/OTP-27.3.tar.gz": OTP,
    }
    return pair.between.replayed


@pytest.mark.extended
@pytest.mark.parametrize("base", ["", "/repo"])
async def test_builds_and_their_lists_are_cached_unchanged(
    pair: Pair, upstream_files: dict[str, bytes], base: str
) -> None:
    for path, body in list(upstream_files.items()):
        response = await pair.get(base + path)
        assert (response.status, response.body) == (200, body), path
    pair.between.fault = "reset"
    pair.hub.clock.ahead = timedelta(days=90)
    for path, body in upstream_files.items():
        assert (await pair.get(base + path)).body == body, path


async def test_a_branch_build_is_refetched_when_its_checksum_changes(
    pair: Pair, upstream_files: dict[str, bytes]
) -> None:
    assert (await pair.get("/builds/elixir/main.zip")).body == ELIXIR
    upstream_files["/builds/elixir/main.zip"] = b"of the day after"
    upstream_files["/builds/elixir/builds.txt"] = _line("main", b"of the day after").encode()
    assert (await pair.get("/builds/elixir/main.zip")).body == ELIXIR
    pair.hub.clock.ahead = timedelta(hours=3)
    assert (await pair.get("/builds/elixir/main.zip")).body == b"of the day after"


async def test_a_build_with_a_wrong_checksum_is_502(
    pair: Pair, upstream_files: dict[str, bytes]
) -> None:
    upstream_files["/builds/elixir/main.zip"] = b"something else"
    assert (await pair.get("/builds/elixir/main.zip")).status == 502


async def test_a_build_that_is_newer_than_the_cached_list_is_served(pair, upstream_files):
    pair.hub.clock.stop()
    path, listing = f"{FOLDER}/OTP-28.0.tar.gz", f"{FOLDER}/builds.txt"
    assert [(await pair.get(path)).status for _ in range(3)] == [404] * 3
    assert pair.between.requests[listing] == 1
    upstream_files[path] = b"new"
    upstream_files[listing] += _line("OTP-28.0", b"new").encode()
    pair.hub.clock.advance(6)
    assert (await pair.get(path)).body == b"new"


def _zip(body: bytes) -> bytes:
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w") as archive:
        archive.writestr("VERSION", body)
    return file.getvalue()


@pytest.mark.extended
@pytest.mark.parametrize("size", [10, 400_000], ids=["in memory", "spooled"])
@pytest.mark.parametrize(("ending", "pack"), [(".zip", _zip), (".tar.gz", gzip.compress)])
async def test_a_build_without_a_listed_checksum_must_be_a_complete_archive(
    pair: Pair,
    upstream_files: dict[str, bytes],
    ending: str,
    pack: Callable[[bytes], bytes],
    size: int,
) -> None:
    path, archive = f"/builds/elixir/v1.0.0{ending}", pack(random.Random(1).randbytes(size))
    for body, status in ((LOGIN_PAGE, 502), (archive[:-10], 502), (archive, 200)):
        upstream_files[path] = body
        pair.hub.clock.ahead += timedelta(minutes=1)
        assert (await pair.get(path)).status == status
    upstream_files[path] = pack(b"rebuilt")
    assert (await pair.get(path)).body == archive
    pair.hub.clock.ahead += timedelta(days=3)
    assert (await pair.get(path)).body == upstream_files[path]


async def test_a_rebuilt_installer_is_fetched_again(pair: Pair) -> None:
    listed, path = "/installs/rebar3-1.x.csv", "/installs/1.14.0/rebar3-3.22.0"
    for build in (b"first", b"second"):
        row = f"3.22.0,{hashlib.sha512(build).hexdigest()},1.14.0\n".encode()
        pair.between.replayed |= {listed: row, f"{listed}.signed": b"c2lnbmVk", path: build}
        pair.hub.clock.ahead += timedelta(days=1)
        assert [(await pair.get(path)).body for _ in range(2)] == [build, build]
    assert pair.between.requests[path] == 2


@pytest.mark.extended
@pytest.mark.parametrize("path", ["/builds/elixir/main.zip", "/installs/1.14.0/rebar3-3.22.0"])
async def test_build_that_is_newer_than_its_cached_list_is_served(pair: Pair, path: str) -> None:
    upstream = pair.hub.hub.mirror.upstream
    upstream.adjust(replace(upstream.settings, wait_s=60))

    def rebuild(body: bytes) -> dict[str, bytes]:
        row = f"3.22.0,{hashlib.sha512(body).hexdigest()},1.14.0\n"
        lists = {
            "/builds/elixir/builds.txt": _line("main", body).encode(),
            "/installs/rebar3-1.x.csv": row.encode(),
            "/installs/rebar3-1.x.csv.signed": b"c2lnbmVk",
        }
        pair.between.replayed |= lists | {path: body}
        return lists

    for listed in rebuild(b"first"):
        assert (await pair.get(listed)).status == 200
    rebuild(b"second")
    pair.hub.clock.ahead += timedelta(minutes=1)
    assert (await pair.get(path)).body == b"second"


@pytest.mark.extended
@pytest.mark.parametrize(
    "path", ["elixir/v9.zip", "elixir/main.exe", "elixir", "gleam/builds.txt", "otp/a/b/c/x.tar.gz"]
)
async def test_an_unlisted_build_is_not_requested_upstream(
    pair: Pair, upstream_files: dict[str, bytes], path: str
) -> None:
    assert (await pair.get(f"/builds/{path}")).status == 404
    assert set(pair.between.requests) <= {"/builds/elixir/builds.txt"}


@pytest.mark.extended
@pytest.mark.parametrize("body", [b"", b"<html>\nmain 0123abc\n</html>", b"\xff\xfe", b"Not found"])
async def test_a_malformed_build_list_is_502(
    pair: Pair, upstream_files: dict[str, bytes], body: bytes
) -> None:
    upstream_files["/builds/elixir/builds.txt"] = body
    assert (await pair.get("/builds/elixir/builds.txt")).status == 502


async def test_a_hub_without_an_upstream_has_no_builds(pair: Pair) -> None:
    assert (await pair.upstream.nobody.get("/builds/elixir/builds.txt")).status == 404
