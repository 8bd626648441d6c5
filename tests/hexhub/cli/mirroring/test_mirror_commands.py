"""Rule and mirror commands against an in-process hub."""

from __future__ import annotations

import hashlib
import json
from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import msgspec
import pytest
import pytest_asyncio

from tests.hexhub import faults, hubs
from tests.hexhub.cli.commands import Node, operated
from tests.hexhub.faults import Faults
from tests.hexhub.mirrors import mirror_settings
from tests.hexhub.packages import package

pytestmark = [pytest.mark.subject("mirror"), pytest.mark.extended]

DONE, FAILED, USAGE, NOT_FOUND, RULE = 0, 1, 2, 3, 5
SUM = "0" * 64


@dataclass(frozen=True)
class MirrorSite:
    """A mirror, and what is between it and its upstream."""

    node: Node
    between: Faults
    data_dir: Path

    async def fetch(self, path: str) -> bytes:
        """Fetch a file through the mirror, and wait until it is cached on disk."""
        response = await self.node.hub.nobody.get(f"/{path}")
        assert response.status == 200, response.body
        mirror = self.node.hub.hub.mirror
        assert mirror is not None
        await mirror.index.wait_until_stored(path)
        return response.body


@pytest_asyncio.fixture
async def mirror_site(
    tmp_path: Path, upstream_keys: tuple[Path, Path], transport: str
) -> AsyncIterator[MirrorSite]:
    """A mirror of an upstream with pine and oak, and a team with core at the mirror."""
    private = str(upstream_keys[0])
    async with hubs.running(tmp_path / "upstream", signing_key_file=private) as upstream:
        author = await upstream.user("author")
        for name in ("pine", "oak"):
            await author.publish(package(name))
        async with (
            faults.fault_proxy(upstream.url) as between,
            operated(
                tmp_path / "node", transport, **mirror_settings(between, upstream_keys)
            ) as node,
        ):
            mara = await node.hub.user("mara")
            await node.hub.organization("acme", mara)
            assert (await mara.publish(package("core"), repository="acme")).status == 201
            assert (await mara.publish(package("open"))).status == 201
            yield MirrorSite(node, between, tmp_path / "node" / "data")


async def test_repository_rules_are_added_listed_and_removed(mirror_site: MirrorSite) -> None:
    node = mirror_site.node
    output = await node("rules", "deny", "core", "--version", "< 2.0.0", "--repository", "acme")
    assert (output.code, output.out) == (DONE, "Added rule 'deny core < 2.0.0' for acme\n")
    for arguments in (("cooldown", "1d"), ("allow", "ui"), ("retired",), ("advisory", "high")):
        assert (await node("rules", *arguments, "--repository", "acme")).code == DONE
    await node("rules", "deny", "pine")
    listed = json.loads((await node("rules", "list", "--json")).out)
    assert [row["repository"] for row in listed] == ["acme"] * 5 + ["hexpm"]
    table = (await node("rules", "list")).out
    assert "acme" in table
    assert listed[0]["created_at"][:16].replace("T", " ") + " UTC" in table
    assert (await node("rules", "deny", "x", "--repository", "nowhere")).code == NOT_FOUND
    assert (await node("rules", "remove", "deny core < 2.0.0")).code == NOT_FOUND
    gone = await node("rules", "remove", "deny core < 2.0.0", "--repository", "acme")
    assert (gone.code, gone.out) == (DONE, "Removed rule 'deny core < 2.0.0' for acme\n")


async def test_a_license_rule_is_previewed_added_and_explained(
    mirror_site: MirrorSite, tmp_path: Path
) -> None:
    node, lock = mirror_site.node, tmp_path / "mix.lock"
    lock.write_text(f'%{{"pine": {{:hex, :pine, "1.0.0", "{SUM}", [:mix], [], "hexpm", "{SUM}"}}}}')
    tried = await node("rules", "test", "--lock", str(lock), "--licence", "Apache 2")
    assert (tried.code, "license deny Apache-2.0" in tried.out) == (RULE, True)
    output = await node("rules", "license", "deny", "AGPL-*", "--repository", "acme")
    assert (output.code, output.out) == (DONE, "Added rule 'license deny AGPL-*' for acme\n")
    assert (await node("rules", "license", "allow", "MIT", "--package", "p*")).code == DONE
    rejected = await node("rules", "license", "deny", "APGL-*")
    assert "there is no SPDX license" in rejected.err
    explained = await node("rules", "explain", "pine", "1.0.0")
    assert explained.out == "pine 1.0.0 passes (its license is Apache-2.0)\n"


async def test_a_release_is_explained_by_the_rules_of_its_repository(
    mirror_site: MirrorSite,
) -> None:
    node = mirror_site.node
    await node("rules", "deny", "*", "--repository", "acme")
    of_acme = await node("rules", "explain", "acme/core", "1.0.0")
    assert of_acme.out == "acme/core 1.0.0 refused by 'deny *'\n"
    assert "passes" in (await node("rules", "explain", "pine", "1.0.0")).out
    await node("rules", "deny", "*")
    assert "refused" in (await node("rules", "explain", "hexpm/pine", "1.0.0")).out
    ours = await node("rules", "explain", "open", "1.0.0")
    assert "it is published here" in ours.out
    assert (await node("rules", "explain", "nowhere/core", "1.0.0")).code == NOT_FOUND


async def test_rules_test_evaluates_each_locked_release_in_its_repository(
    mirror_site: MirrorSite, tmp_path: Path
) -> None:
    lock = tmp_path / "mix.lock"
    rows = (("pine", "hexpm"), ("core", "hub:acme"), ("far", "elsewhere"))
    lock.write_text(
        "%{\n"
        + "".join(
            f'  "{name}": {{:hex, :{name}, "1.0.0", "{SUM}", [:mix], [], "{where}", "{SUM}"}},\n'
            for name, where in rows
        )
        + "}\n"
    )
    node = mirror_site.node
    assert (await node("rules", "test", "--lock", str(lock))).code == DONE
    for options, refused in (
        (("--cooldown", "7d"), "pine"),
        (("--cooldown", "7d", "--repository", "acme"), "core"),
    ):
        tried = await node("rules", "test", "--lock", str(lock), *options)
        assert (tried.code, tried.err) == (RULE, "hexhub: 1 of 2 releases would be refused\n")
        (line,) = [line for line in tried.out.splitlines() if "refused by" in line]
        assert refused in line
        assert "not from this hub" in tried.out
    assert (await node("rules", "list")).out == "no rules\n"


async def test_rules_test_recognizes_private_packages_of_rebar3_and_gleam(
    mirror_site: MirrorSite, tmp_path: Path
) -> None:
    node = mirror_site.node
    await node("rules", "deny", "core", "--repository", "acme")
    remote = f'repo = "{node.hub.hub.url}/git/acme/core", commit = "{"a" * 40}"'
    for name, text in {
        "rebar.lock": '[{<<"core">>,{pkg,<<"core">>,<<"1.0.0">>},0}].',
        "manifest.toml": f'packages = [{{ name = "core", version = "1.0.0", source = "git", {remote} }}]',
    }.items():
        (tmp_path / name).write_text(text)
        tried = await node("rules", "test", "--lock", str(tmp_path / name))
        assert (tried.code, "refused by 'deny core'" in tried.out) == (RULE, True), tried


async def test_prefetch_skips_blocked_releases_and_exits_with_an_error(
    mirror_site: MirrorSite, tmp_path: Path
) -> None:
    lock = tmp_path / "rebar.lock"
    lock.write_text(
        '{"1.2.0",\n[{<<"oak">>,{pkg,<<"oak">>,<<"1.0.0">>},0},\n'
        ' {<<"open">>,{pkg,<<"open">>,<<"1.0.0">>},0},\n'
        ' {<<"pine">>,{pkg,<<"pine">>,<<"1.0.0">>},0}]}.\n'
    )
    node = mirror_site.node
    await node("rules", "deny", "oak")
    for fetched in (True, False):
        added = await node("mirror", "add", "--lock", str(lock), "--json")
        assert added.code == RULE
        value = json.loads(added.out)
        assert (value["refused"], value["skipped"]) == (1, 1)
        states = {row["path"]: (row["status"], row["reason"]) for row in value["files"]}
        assert "deny oak" in states["tarballs/oak-1.0.0.tar"][1]
        assert states["packages/open"] == ("skipped", "it is published here")
        assert "hexhub package export" in added.err
        assert states["tarballs/pine-1.0.0.tar"][0] == ("fetched" if fetched else "had")
    assert mirror_site.between.requests["/tarballs/oak-1.0.0.tar"] == 0
    await node("rules", "remove", "deny oak")
    assert (await node("mirror", "add", "--lock", str(lock))).code == DONE
    mirror_site.between.fault = "reset"
    await node("mirror", "evict", "oak")
    assert (await node("mirror", "add", "--lock", str(lock))).code == FAILED


async def test_a_damaged_cached_file_is_detected_evicted_and_refetched(
    mirror_site: MirrorSite,
) -> None:
    node, path = mirror_site.node, "tarballs/pine-1.0.0.tar"
    body = await mirror_site.fetch(path)
    assert (await node("mirror", "verify")).out.endswith("0 damaged\n")
    (file,) = [
        each for each in mirror_site.data_dir.rglob("*") if each.is_file() and _is(each, body)
    ]
    file.chmod(0o644)
    file.write_bytes(body[:-1] + bytes([body[-1] ^ 1]))
    found = await node("mirror", "verify")
    assert found.code == FAILED
    assert path in found.out
    assert "1 damaged" in found.out
    dry = await node("mirror", "evict", "--path", path, "--dry-run", "--json")
    assert [row["path"] for row in json.loads(dry.out)] == [path]
    assert (await node("mirror", "evict", "--path", path)).code == DONE
    assert (await node("mirror", "show", "pine")).out.count(path) == 0
    file.unlink()
    again = await node.hub.nobody.get(f"/{path}")
    assert (again.body, again.headers["X-Cache"]) == (body, "MISS")
    assert (await node("mirror", "evict", "--path", "tarballs/none-1.0.0.tar")).code == NOT_FOUND
    assert (await node("mirror", "evict")).code == USAGE


def _is(file: Path, body: bytes) -> bool:
    return file.stat().st_size == len(body) and file.read_bytes() == body


async def test_quota_eviction_removes_unused_tarballs_first_and_retains_registry_entries(
    mirror_site: MirrorSite,
) -> None:
    node = mirror_site.node
    for name in ("pine", "oak"):
        await mirror_site.fetch(f"tarballs/{name}-1.0.0.tar")
    poll = node.hub.hub.mirror.poller.poll  # it records the uses of cached responses
    await poll()
    node.hub.clock.ahead = timedelta(hours=2)
    await node.hub.nobody.get("/tarballs/pine-1.0.0.tar")
    await poll()
    rows = json.loads((await node("mirror", "show", "pine", "--json")).out)
    (size,) = [row["size"] for row in rows if row["path"].startswith("tarballs/")]
    mirror = node.hub.hub.mirror
    assert mirror is not None
    over = await mirror.eviction.files_to_evict(size)
    assert [row.path for row in over] == ["tarballs/oak-1.0.0.tar"]
    gone = json.loads((await node("mirror", "evict", "--quota", "0", "--json")).out)
    assert {row["path"].partition("/")[0] for row in gone} == {"tarballs"}
    left = json.loads((await node("mirror", "show", "oak", "--json")).out)
    assert [row["path"] for row in left] == ["packages/oak"]


async def test_mirror_stats_count_responses_refusals_and_upstream_requests(
    mirror_site: MirrorSite,
) -> None:
    node = mirror_site.node
    await node("rules", "deny", "oak")
    await node.hub.nobody.get("/tarballs/oak-1.0.0.tar")
    await node.hub.nobody.get("/packages/pine")
    mirror_site.between.fault = "html"
    assert (await node.hub.nobody.get("/tarballs/pine-1.0.0.tar")).status == 502
    value = json.loads((await node("mirror", "stats", "--json")).out)
    assert value["refused"] == {"deny": 1}
    # The tarball, and the registry, which was asked whether the tarball has changed.
    assert value["responses"]["refused"] == value["upstream"]["requests"]["wrong"] == 2
    assert {"hit", "miss"} <= value["responses"].keys()
    metrics = (await node.hub.nobody.get("/metrics")).body.decode().splitlines()
    assert 'hexhub_mirror_refused_total{kind="deny"} 1.0' in metrics
    assert 'hexhub_mirror_answers_total{state="refused"} 2.0' in metrics
    shown = (await node("mirror", "stats")).out
    assert "refused   1 deny" in shown
    assert "2 with an invalid response" in shown


def _folder(folder: Path, *names: str) -> str:
    """A static registry without its signed part."""
    (folder / "tarballs").mkdir(parents=True)
    for name in names:
        (folder / f"tarballs/{name}-1.0.0.tar").write_bytes(package(name))
    return str(folder)


async def test_an_import_hides_no_package_of_the_upstream(
    mirror_site: MirrorSite, tmp_path: Path
) -> None:
    """A folder that one hosts oneself holds copies of what its packages need."""
    command = ("import", "static", _folder(tmp_path / "old", "pine", "loom"), "--repository=hexpm")
    command += ("--repository", "acme", "--user", "mara")
    for more in (("--dry-run",), ()):
        done = await mirror_site.node(*command, *more)
        assert (done.code, "skipped pine-1.0.0.tar: name" in done.out) == (10, True), done
        assert "hexhub package allow acme/pine" in done.out
        assert "1 release" in done.out
        assert (await mirror_site.node.hub.nobody.get("/packages/pine")).status == 200
    assert (await mirror_site.node("package", "allow", "acme/pine")).code == 0
    assert (await mirror_site.node(*command, "--dry-run")).code == 0
    assert (await mirror_site.node(*command)).code == 0
    assert (await mirror_site.node.hub.nobody.get("/packages/pine")).status == 200


async def test_an_import_reports_names_that_it_could_not_check_upstream(
    mirror_site: MirrorSite, tmp_path: Path
) -> None:
    mirror = mirror_site.node.hub.hub.mirror
    assert mirror is not None
    mirror.cache.evict("names")
    mirror_site.between.fault = "reset"
    folder = _folder(tmp_path / "old", "pine")
    done = await mirror_site.node(
        "import", "static", folder, "--repository", "acme", "--user", "mara"
    )
    assert done.code == 0
    assert "1 names that could not be looked up at the upstream" in done.out
    mirror_site.between.fault = None
    mirror_site.node.hub.clock.ahead += timedelta(minutes=5)
    await mirror.names.check_names()
    assert "acme/pine" in (await mirror_site.node("package", "clashes")).out


async def test_builds_of_otp_cross_an_air_gap_whatever_their_size(
    mirror_site: MirrorSite, tmp_path: Path
) -> None:
    otp, folder = bytes(21 << 20), "builds/otp/ubuntu-24.04"
    line = f"OTP-27.3 0123abc 2025-06-01T10:20:30Z {hashlib.sha256(otp).hexdigest()}\n"
    mirror_site.between.replayed |= {
        f"/{folder}/builds.txt": line.encode(),
        f"/{folder}/OTP-27.3.tar.gz": otp,
    }
    file = str(tmp_path / "export")
    assert await mirror_site.fetch(f"{folder}/OTP-27.3.tar.gz") == otp
    assert (await mirror_site.node("mirror", "export", file)).code == 0
    mirror_site.between.fault = "reset"
    for name in ("OTP-27.3.tar.gz", "builds.txt"):
        assert (await mirror_site.node("mirror", "evict", "--path", f"{folder}/{name}")).code == 0
    assert (await mirror_site.node.hub.nobody.get(f"/{folder}/OTP-27.3.tar.gz")).status == 503
    done = await mirror_site.node("mirror", "import", file)
    assert done.code == 0, done
    assert (await mirror_site.node.hub.nobody.get(f"/{folder}/OTP-27.3.tar.gz")).body == otp


async def test_mirror_commands_report_a_release_that_the_upstream_removed(
    mirror_site: MirrorSite,
) -> None:
    await mirror_site.fetch("tarballs/pine-1.0.0.tar")
    mirror = mirror_site.node.hub.hub.mirror
    assert mirror is not None
    row = mirror.index.get("tarballs/pine-1.0.0.tar")
    assert row is not None
    mirror.index.put(msgspec.structs.replace(row, removed_at=datetime(2026, 2, 3, tzinfo=UTC)))
    mirror.cache.evict("packages/pine")  # as 0.3.0 recorded the removal of a package
    await mirror.index.flush()
    assert "2026-02-03" in (await mirror_site.node("mirror", "show", "pine")).out
    assert (
        "1 cached release no longer exists upstream"
        in (await mirror_site.node("mirror", "stats")).out
    )
    explained = await mirror_site.node("rules", "explain", "pine", "1.0.0")
    assert "passes, but the upstream removed it" in explained.out
