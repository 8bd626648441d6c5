"""A new release meets the limits of hex.pm. Stored and imported ones stay, and are reported."""

import asyncio
import json
from unittest.mock import patch

import msgspec
import pytest

from hexhub.cli.framework.node import Options
from hexhub.formats.crypto.checksum import sha256
from hexhub.formats.git import git_objects
from hexhub.formats.packages import tarball
from hexhub.sandbox.secret_scan.process import scan
from hexhub.schema import Release
from hexhub.services.integrity import client_limits
from tests.hexhub.cli.commands import operated
from tests.hexhub.cli.diagnostics.route_checks import checks_of
from tests.hexhub.formats.archives import (
    END,
    directory,
    docs,
    extended,
    file,
    gzip,
    record,
    symlink,
)
from tests.hexhub.packages import crafted, metadata, package
from tests.support.source_registry import Registry

pytestmark = pytest.mark.extended

DEEP = file("d/" * 16 + "file")


def named(path):
    return extended(record("path", path)) + file("short")


def many(count):
    return b"".join(file(f"f{number}") for number in range(count))


def with_entries(entries, **more):
    return crafted(metadata("icons", **more), contents=gzip([entries, END]))


@pytest.mark.parametrize(
    ("within", "beyond", "problem"),
    [
        (lambda: many(10_000), lambda: many(10_001), '"f10000" exceeds the limit of 10,000 files'),
        (lambda: many(1), lambda: directory("./") + many(10_000), "limit of 10,000 files"),
        (lambda: named("ä" * 127 + "a"), lambda: named("ä" * 128), "limit of 255 bytes"),
        (lambda: file("./" + "d/" * 15 + "file"), lambda: DEEP, "limit of 16 levels"),
        *(
            (
                lambda key=key, good=good: extended(record(key, good)) + file("a"),
                lambda key=key, bad=bad: extended(record(key, bad)) + file("a"),
                f'"a" has a PAX {key} record that is not a number',
            )
            for key, good, bad in (("mtime", "-1.5", "soon"), ("uid", "7", "1.5"))
        ),
        (lambda: file("a"), lambda: file("a") + file("./a"), 'the path "a" appears twice'),
    ],
)
async def test_a_new_release_is_refused_just_beyond_each_limit(mara, within, beyond, problem):
    refused = await mara.publish(with_entries(beyond()))
    assert (refused.status, problem in refused.errors["tar"]) == (422, True), refused.body
    assert (await mara.publish(with_entries(within()))).status == 201


@pytest.mark.parametrize("app", ["../../x", "/x", "a\nb", "a" * 256])
async def test_a_new_release_needs_a_valid_app(mara, app):
    assert "app" in (await mara.publish(crafted(metadata("icons", app=app)))).errors["meta"]


@pytest.mark.parametrize(("entry", "text"), [(DEEP, "16 levels"), (symlink("a", "b"), "symbolic")])
async def test_documentation_beyond_the_limits_gets_a_warning(mara, entry, text):
    await mara.publish(package("icons"))
    response = await mara.post("/api/packages/icons/releases/1.0.0/docs", data=docs(entry))
    assert (response.status, text in response.headers["X-Hex-Message"]) == (201, True)


@pytest.fixture
async def node(tmp_path):
    async with operated(tmp_path) as node:
        node.mara = await node.hub.user("mara")
        await node.hub.organization("acme", node.mara)
        yield node


async def import_releases(node, folder, *bodies):
    registry = Registry("acme")
    for body in bodies:
        registry.add(body)
    done = await node(
        *("import", "static", str(registry.build().write(folder / "static")), "--json"),
        *("--repository", "acme", "--user", "mara"),
        XDG_CACHE_HOME=str(folder),
    )
    return done.code, json.loads(done.out)


async def notes(node):
    options = Options(data_dir=node.data_dir, config_file=None)
    found = await asyncio.to_thread(lambda: list(checks_of("/packages/limits")(options)))
    return " ".join(each.message for each in found)


async def test_an_imported_release_is_reported_until_it_is_retired_and_can_be_repeated(
    node, tmp_path
):
    body = with_entries(DEEP, app="not an app")
    code, report = await import_releases(node, tmp_path, body)
    (warning,) = report["warnings"].values()
    assert (code, "16 levels" in warning, "app: must start" in warning) == (0, True, True)
    assert "acme/icons 1.0.0" in await notes(node)
    assert (await node.mara.publish(body, repository="acme")).status == 200
    retirement = {"reason": "invalid", "message": "use 1.0.1"}
    await node.mara.post("/api/repos/acme/packages/icons/releases/1.0.0/retire", retirement)
    assert await notes(node) == ""


def forget(tx):
    for row in list(tx.scan(Release)):
        tx.put(msgspec.structs.replace(row, unpack_problem=None))


async def test_releases_of_an_earlier_hub_are_read_once(node, tmp_path, monkeypatch):
    await import_releases(node, tmp_path, with_entries(DEEP), package("plain"))
    hub, reads, read = node.hub.hub, [], tarball.read

    await hub.store.transact(forget)
    assert "not yet checked against the limits of newer Hex clients: 2" in await notes(node)
    monkeypatch.setattr(tarball, "read", lambda data: reads.append(data) or read(data))
    for _ in range(2):
        await client_limits.read_unchecked(hub.store, hub.storage)
        found = await notes(node)
        assert ("acme/icons 1.0.0" in found, "plain" in found, "not yet" in found) == (
            True,
            False,
            False,
        )
    assert len(reads) == 2


async def test_the_releases_are_scanned_after_the_start_and_then_daily(node):
    await node.mara.publish(package("plain"))
    hub = node.hub.hub
    async with hub.tasks.running([client_limits.task(hub.store, hub.storage)]):
        for seconds, is_scanned in ((10, True), (7200, False), (86_400, True)):
            await hub.store.transact(forget)
            await node.hub.advance(seconds)
            assert (await notes(node) == "") == is_scanned


def test_a_tarball_is_hashed_once_and_a_damaged_copy_has_no_result():
    body, find = with_entries(DEEP), client_limits._find_problem
    with patch.object(client_limits, "sha256") as again:
        assert "16 levels" in find(body, sha256(body))
    again.assert_not_called()
    assert [find(each, sha256(body)) for each in (package("plain"), body[:600])] == [None, None]
    assert find(body[:600], sha256(body[:600]))


async def test_an_import_uses_the_last_copy_of_a_file_and_scans_all(node, tmp_path):
    secret = (
        b"-----BEGIN RSA " + b"PRIVATE KEY-----\n" + b"MIIEowIBAAKCAQEAx7Jq3vTn8sLw2ZbYc5Kd9HfR" * 4
    )
    body = with_entries(file("a", secret) + file("a", b"last"))
    link = with_entries(symlink("a", "b") + symlink("a", "c"), version="2.0.0")
    code, report = await import_releases(node, tmp_path, body, link)
    assert (code, "appears twice" in str(report["skipped"])) == (10, True)
    assert "appears twice" in str(report["warnings"])
    pack = await node.hub.hub.files.unpacked.get("package", tarball.read(body).outer_checksum)
    assert ([pack.read(each) for each in pack.entries.values()], pack.top) == ([b"last"], ["a"])
    assert [path for path, _, _ in scan(body)["found"]] == ["a"]
    *_, (tree, _), _ = git_objects.pack_entries(body)
    assert tree in dict(git_objects.pack_entries(with_entries(file("a", b"last"))))
