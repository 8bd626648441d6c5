"""Prefetch, export and import: the offline hub ends up with the newest knowledge in any order."""

from __future__ import annotations

import asyncio
import itertools
import json
import random
import tarfile
from contextlib import AsyncExitStack
from dataclasses import dataclass, field, replace
from datetime import timedelta
from pathlib import Path
from unittest.mock import AsyncMock

import msgspec
import pytest

from cluster import NoQuorum
from hexhub.cli.mirroring import bundle, bundle_export
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import removals
from hexhub.errors import Unavailable
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import registry as wire
from hexhub.schema import CachedFile
from tests.hexhub import faults, hubs
from tests.hexhub.cli.checked_commands import succeed
from tests.hexhub.cli.commands import Node, operated
from tests.hexhub.mirrors import mirror_settings
from tests.hexhub.packages import Requirement, docs, package
from tests.support.locks import mix_lock
from tests.support.polling import eventually

pytestmark = [pytest.mark.subject("mirror"), pytest.mark.extended]


@dataclass
class World:
    """An upstream and the connected hubs, whose clocks advance together."""

    folder: Path
    stack: AsyncExitStack
    upstream: hubs.TestHub
    author: hubs.Person
    between: faults.Faults
    settings: dict[str, str]
    connected: list[Node] = field(default_factory=list)
    numbers: itertools.count[int] = field(default_factory=itertools.count)

    async def hub(self, *, offline=False):
        folder = self.folder / f"hub{next(self.numbers)}"
        settings = self.settings | {"offline": str(offline).lower()}
        node = await self.stack.enter_async_context(operated(folder, **settings))
        if not offline:  # the clocks of offline hubs lag behind every export
            node.hub.clock.ahead = self.upstream.clock.ahead
            self.connected.append(node)
        return node

    def advance(self):
        self.upstream.clock.ahead += timedelta(days=2)
        for node in self.connected:
            node.hub.clock.ahead = self.upstream.clock.ahead

    async def publish(self, name, version="1.0.0", **requirements):
        response = await self.author.publish(package(name, version, requirements=requirements))
        assert response.status == 201, response.body

    async def retire(self, name, version):
        body = {"reason": "security", "message": "do not use"}
        response = await self.author.post(f"/api/packages/{name}/releases/{version}/retire", body)
        assert response.status == 204

    async def remove(self, name, version):
        hub = self.upstream.hub
        arguments = ("hexpm", name, version, "malware", hub.now())
        await hub.store.transact(removals.remove_release, OPERATOR, *arguments)

    async def export(self, node):
        file = str(self.folder / f"export{next(self.numbers)}.tar")
        assert (await succeed(node, "export", file))["stale"] == []
        return file


@pytest.fixture
async def world(tmp_path, upstream_keys):
    async with AsyncExitStack() as stack:
        upstream = await stack.enter_async_context(
            hubs.running(tmp_path / "upstream", signing_key_file=str(upstream_keys[0]))
        )
        between = await stack.enter_async_context(faults.fault_proxy(upstream.url))
        settings = mirror_settings(between, upstream_keys)
        yield World(tmp_path, stack, upstream, await upstream.user("author"), between, settings)


def statuses(report):
    return {row["path"]: row["status"] for row in report["files"]}


async def findings(node, name, version="1.0.0"):
    response = await node.hub.nobody.post("/api/check", data=mix_lock({name: version}))
    kinds = [one["kind"] for each in response.value["findings"] for one in each["reasons"]]
    return kinds or response.value["outcome"]


async def signed(node, path):
    response = await node.hub.nobody.get(path)
    if response.status != 200:
        return None
    key = signing_key.load_public_key((await node.hub.nobody.get("/public_key")).body)
    return wire.unseal(response.body, key, size_max=1_000_000)


async def offered(node, name):
    payload = await signed(node, f"/repo/packages/{name}")
    return payload and [each.version for each in wire.decode_package(payload).releases]


async def test_export_is_current_and_an_older_one_erases_nothing(world):
    await world.publish("oak")
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", "oak")
    older = await world.export(outside)
    world.advance()
    await world.retire("oak", "1.0.0")
    await succeed(inside, "import", await world.export(outside))
    assert statuses(await succeed(inside, "import", older))["packages/oak"] == "superseded"
    assert await findings(inside, "oak") == ["retired"]


async def test_an_import_commits_every_file_before_it_ends(world):
    await world.publish("oak")
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", "oak")
    inside.hub.clock.stop()  # so that the cache index writes nothing in the background
    imported = statuses(await succeed(inside, "import", await world.export(outside)))
    assert "tarballs/oak-1.0.0.tar" in imported
    with inside.hub.hub.store.view() as view:
        assert {row.path for row in view.scan(CachedFile)} == imported.keys()


async def test_an_imported_removal_commits_the_mark_on_its_tarball(world):
    await world.publish("oak")
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", "oak")
    await succeed(inside, "import", await world.export(outside))
    admin = await inside.hub.user("root", admin=True, permissions=("admin",))
    inside.hub.clock.stop()
    at = (outside.hub.clock.now() + timedelta(days=1)).isoformat()
    removal = {"name": "oak", "version": "1.0.0", "at": at}
    assert (await admin.post("/api/admin/mirror/removed", removal)).status == 200
    with inside.hub.hub.store.view() as view:
        assert view.get(CachedFile, "tarballs/oak-1.0.0.tar").removed_at is not None


async def test_an_import_fails_if_the_cluster_cannot_record_its_files(world, monkeypatch):
    await world.publish("oak")
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", "oak")
    file = await world.export(outside)
    with monkeypatch.context() as patch:
        patch.setattr(inside.hub.hub.mirror.index, "_write_rows", AsyncMock(side_effect=NoQuorum))
        done = await inside("mirror", "import", file)
    assert done.code != 0
    assert "the cluster cannot write" in done.out + done.err
    await succeed(inside, "import", file)
    assert await offered(inside, "oak") == ["1.0.0"]


async def test_an_import_does_not_wait_for_later_downloads(world, monkeypatch):
    await world.publish("oak")
    outside, inside = await world.hub(), await world.hub()
    await succeed(outside, "add", "oak")
    index, downloads = inside.hub.hub.mirror.index, itertools.count()
    write_rows = index._write_rows

    async def write_during_a_download(batch):
        await write_rows(batch)
        if (number := next(downloads)) < 100:
            index.drop(f"tarballs/elm-1.0.{number}.tar")

    inside.hub.clock.stop()
    monkeypatch.setattr(index, "_write_rows", write_during_a_download)
    imported = statuses(await succeed(inside, "import", await world.export(outside)))
    assert next(downloads) == len(imported)


async def test_export_and_import_report_stale_files(world):
    await world.publish("oak")
    outside, file = await world.hub(), str(world.folder / "stale.tar")
    await succeed(outside, "add", "oak")
    world.advance()
    world.between.fault, world.between.only = "403", "packages/"
    done = await outside("mirror", "export", file)
    assert (done.code, "packages/oak" in done.out, "1 file may lack" in done.out) == (
        0,
        True,
        True,
    )
    done = await (await world.hub(offline=True))("mirror", "import", file)
    assert (done.code, "1 file was stale" in done.err) == (0, True)


def rewrite(file, member, change):
    with tarfile.open(file) as archive:
        members = {each.name: archive.extractfile(each).read() for each in archive}
    members[member] = change(members[member])
    with tarfile.open(file, "w") as archive:
        for name, body in members.items():
            bundle_export._write(archive, name, [body], Path(file).parent)


def without_new_keys(file):
    """Rewrite an export's manifest as releases before 0.4.0 wrote it."""

    def strip(manifest):
        return json.dumps({"format": 1, "files": json.loads(manifest)["files"]}).encode()

    rewrite(file, bundle.MANIFEST, strip)


async def test_damaged_tarball_of_a_superseded_entry_fails_the_import(world):
    await world.publish("oak")
    first, second, inside = await world.hub(), await world.hub(), await world.hub(offline=True)
    await succeed(first, "add", "oak")
    older = await world.export(first)
    world.advance()
    await world.publish("oak", "1.1.0")
    await succeed(second, "add", "oak")
    await succeed(inside, "import", await world.export(second))
    rewrite(older, "files/tarballs/oak-1.0.0.tar", lambda body: body[::-1])
    done = await inside("mirror", "import", older)
    assert (done.code, "it is damaged" in done.out) == (1, True), done


async def test_lists_that_lag_behind_an_entry_of_the_same_export_remove_nothing(world, monkeypatch):
    await world.publish("oak")
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", "oak")
    mirror, refresh = outside.hub.hub.mirror, bundle_export._refresh
    lagging = [mirror.index.get(path) for path in ("names", "versions")]
    await world.publish("oak", "1.1.0")
    world.advance()
    await succeed(outside, "add", "oak")
    loop = asyncio.get_running_loop()

    async def poll():
        for row in lagging:
            confirmed = msgspec.structs.replace(row, confirmed_at=mirror.now())
            mirror.index.put(confirmed, replaces=mirror.index.get(row.path))

    def refresh_then_poll(*arguments):
        results = refresh(*arguments)
        asyncio.run_coroutine_threadsafe(poll(), loop).result()
        return results

    monkeypatch.setattr(bundle_export, "_refresh", refresh_then_poll)
    await succeed(inside, "import", await world.export(outside))
    assert await findings(inside, "oak", "1.1.0") == "passed"


@pytest.mark.parametrize("earlier_release", [False, True])
async def test_removed_package_is_removed_behind_the_air_gap(world, earlier_release):
    for name in ("oak", "evil"):
        await world.publish(name)
    await world.author.post("/api/packages/evil/releases/1.0.0/docs", data=docs())
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", "oak", "evil", "--with-docs")
    await succeed(inside, "import", await world.export(outside))
    assert await findings(inside, "evil") == "passed"
    world.advance()
    await world.remove("evil", "1.0.0")
    newer = await world.export(outside)
    if earlier_release:
        without_new_keys(newer)
    for node in (inside, await world.hub(offline=True)):
        assert (
            statuses(await succeed(node, "import", newer))["tarballs/evil-1.0.0.tar"] == "removed"
        )
        assert (await findings(node, "evil"), await offered(node, "evil")) == (["removed"], None)
        assert node.hub.hub.mirror.index.get("docs/evil-1.0.0.tar.gz") is None


async def test_lists_from_another_hub_remove_a_release_from_an_older_entry(world):
    for name, version in (("oak", "1.0.0"), ("oak", "1.1.0"), ("elm", "1.0.0")):
        await world.publish(name, version)
    first, second, inside = await world.hub(), await world.hub(), await world.hub(offline=True)
    await succeed(first, "add", "oak@1.0.0", "oak")
    await succeed(inside, "import", await world.export(first))
    world.advance()
    await world.remove("oak", "1.1.0")
    await succeed(second, "add", "elm")
    await succeed(inside, "import", await world.export(second))
    assert await findings(inside, "oak", "1.1.0") == ["removed"]
    assert await offered(inside, "oak") == ["1.0.0"]
    page = (await inside.hub.nobody.get("/packages/oak", Accept="text/html")).body
    assert (b"1.0.0" in page, b"1.1.0" in page) == (True, False)


async def test_older_export_of_a_republished_release_is_superseded(world):
    await world.publish("oak")
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", "oak")
    older = await world.export(outside)
    body = package("oak", "1.0.0", "republished")
    assert (await world.author.post("/api/publish?replace=true", data=body)).status == 200
    world.advance()
    await succeed(outside, "add", "oak")
    await succeed(inside, "import", await world.export(outside))
    assert (
        statuses(await succeed(inside, "import", older))["tarballs/oak-1.0.0.tar"] == "superseded"
    )
    assert (await inside.hub.nobody.get("/tarballs/oak-1.0.0.tar")).body == body


async def write_history(world, rng):
    """Change the upstream at random while two hubs prefetch and export parts of it."""
    listed = {name: ["1.0.0", "1.1.0"] for name in ("oak", "elm", "fir")}
    ever = [(name, version) for name in listed for version in listed[name]]
    for name, version in ever:
        await world.publish(name, version)
    exporters, exports = [await world.hub(), await world.hub()], []
    for step in range(4):
        node, releases = rng.choice(exporters), [(n, v) for n in listed for v in listed[n]]
        wanted = rng.sample(releases, min(3, len(releases)))
        await succeed(node, "add", *(f"{name}@{version}" for name, version in wanted))
        exports.append(await world.export(node))
        world.advance()
        await world.publish(f"unrelated_{step}")  # a real upstream's lists always grow
        for name, version in rng.sample(releases, min(3, len(releases))):
            action = rng.choice(("publish", "retire", "remove", "remove"))
            if action == "publish":
                version = f"2.{len(ever)}.0"
                listed[name].append(version)
                ever.append((name, version))
            elif action == "remove":
                listed[name].remove(version)
            await getattr(world, action)(name, version)
        if not any(listed.values()):
            break
    return exports, ever


async def observe(node, releases):
    copies = node.hub.hub.mirror.index
    await copies.flush()
    return {
        "files": {row.path: (row.checksum, row.removed_at is None) for row in copies.all()},
        "gate": {each: await findings(node, *each) for each in releases},
        "offered": {name: await offered(node, name) for name, _ in releases},
        "versions": await signed(node, "/repo/versions"),
    }


@pytest.mark.release
@pytest.mark.parametrize(
    "seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 30))]
)
async def test_order_of_imports_does_not_matter(world, seed):
    rng = random.Random(seed)
    exports, releases = await write_history(world, rng)
    expected = None
    for order in (exports, exports[::-1], rng.sample(exports * 2, 2 * len(exports))):
        node = await world.hub(offline=True)
        node.hub.clock.ahead = rng.choice((timedelta(), world.upstream.clock.ahead))
        for file in order:
            await succeed(node, "import", file)
        node.hub.clock.ahead = world.upstream.clock.ahead
        found = await observe(node, releases)
        expected = expected or found
        assert found == expected, order
    assert ["removed"] in expected["gate"].values()


async def test_add_resolves_dependencies_and_offline_registry_offers_only_those(world):
    for name, version in itertools.product(("leaf", "extra"), ("1.0.0", "1.5.0", "2.0.0")):
        await world.publish(name, version)
    await world.publish("mid", leaf=Requirement("< 1.5.0"))
    optional = Requirement("~> 1.0", optional=True)
    await world.publish(
        "top", leaf=Requirement("~> 1.0"), mid=Requirement("~> 1.0"), extra=optional
    )
    await world.publish("top", "2.0.0")
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", "top@~> 1.0")
    await succeed(inside, "import", await world.export(outside))
    expected = {"leaf": ["1.0.0"], "mid": ["1.0.0"], "top": ["1.0.0"]}
    assert {name: await offered(inside, name) for name in expected} == expected
    assert await offered(inside, "extra") == []
    versions = wire.decode_versions(await signed(inside, "/repo/versions")).packages
    assert {each.name: list(each.versions) for each in versions} == expected
    names = wire.decode_names(await signed(inside, "/repo/names")).packages
    assert [each.name for each in names] == list(expected)
    assert await offered(outside, "top") == ["1.0.0", "2.0.0"]

    await outside("rules", "deny", "top", "--version", "2.0.0")
    assert "tarballs/top-1.0.0.tar" in statuses(await succeed(outside, "add", "top"))
    for wanted, reason in (
        ("nowhere", "not found upstream"),
        ("top@~> 3.0", "no usable version of top"),
        ("top@latest", "requirement"),
    ):
        done = await outside("mirror", "add", wanted)
        assert (done.code, reason in done.out) == (1, True), done
    assert (await outside("mirror", "add")).code == 2


async def test_offline_registry_omits_a_release_whose_dependency_is_not_cached(world):
    wanted = Requirement(">= 1.0.0")
    await world.publish("deep")
    await world.publish("mid", deep=wanted)
    await world.publish("top", "0.9.0", deep=wanted)
    await world.publish("top", "1.0.0")
    await world.publish("top", "1.1.0", deep=Requirement("~> 1.0", optional=True))
    await world.publish("top", "1.2.0", deep=wanted)
    await world.publish("top", "1.3.0", mid=wanted)
    every = ["0.9.0", "1.0.0", "1.1.0", "1.2.0", "1.3.0"]
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", *(f"top@{version}" for version in every))
    export = await world.export(outside)
    await succeed(inside, "import", export)
    await succeed(inside, "evict", "--yes", "deep")
    # Without a lower alternative, a release remains for projects that override the dependency.
    expected = {"mid": ["1.0.0"], "top": every[:3]}
    assert {name: await offered(inside, name) for name in expected} == expected
    versions = wire.decode_versions(await signed(inside, "/repo/versions")).packages
    assert {each.name: list(each.versions) for each in versions} == expected

    await succeed(inside, "import", export)
    inside.hub.clock.ahead += timedelta(seconds=2)  # past the lifetime of the cached response
    assert await offered(inside, "top") == every


async def test_import_evicts_a_republished_tarball_without_the_previous_entry(world):
    await world.publish("oak")
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", "oak")
    await succeed(inside, "import", await world.export(outside))
    body = package("oak", "1.0.0", "republished")
    assert (await world.author.post("/api/publish?replace=true", data=body)).status == 200
    world.advance()
    inside.hub.hub.mirror.cache.evict("packages/oak")
    await succeed(inside, "import", await world.export(outside))
    assert inside.hub.hub.mirror.index.get("tarballs/oak-1.0.0.tar") is None


async def test_offline_add_accepts_a_lock_file_without_the_optional_entries(world):
    await world.publish("extra")
    await world.publish("top", extra=Requirement("~> 1.0", optional=True))
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", "top")
    await succeed(outside, "evict", "extra")  # as in an export from a release before 0.4.0
    await succeed(inside, "import", await world.export(outside))
    lock = world.folder / "mix.lock"
    lock.write_bytes(mix_lock({"top": "1.0.0"}))
    found = statuses(await succeed(inside, "add", "--lock", str(lock)))
    assert (found["tarballs/top-1.0.0.tar"], found["packages/extra"]) == ("had", "skipped")


async def test_offline_documentation_defaults_to_the_newest_cached_version(world):
    for version in ("1.0.0", "1.1.0"):
        await world.publish("oak", version)
        await world.author.post(f"/api/packages/oak/releases/{version}/docs", data=docs())
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", "oak@1.0.0", "--with-docs")
    await succeed(inside, "import", await world.export(outside))
    assert (await inside.hub.nobody.get("/docs/oak/")).status in (200, 302)
    assert (await inside.hub.nobody.get("/docs/oak/1.1.0/")).status == 503


async def test_export_is_not_a_use_of_the_documentation(world):
    await world.publish("oak")
    await world.author.post("/api/packages/oak/releases/1.0.0/docs", data=docs())
    node, path = await world.hub(), "docs/oak-1.0.0.tar.gz"
    await succeed(node, "add", "oak", "--with-docs")
    copies = node.hub.hub.mirror.index
    before = copies.last_used(copies.get(path))
    world.advance()
    await world.export(node)
    assert copies.last_used(copies.get(path)) == before


async def test_mirror_add_skips_a_hosted_private_package_in_a_rebar_lock(world):
    node, lock = await world.hub(), world.folder / "rebar.lock"
    mara = await node.hub.user("mara")
    await node.hub.organization("acme", mara)
    assert (await mara.publish(package("core"), repository="acme")).status == 201
    lock.write_text('{"1.2.0",\n[{<<"core">>,{pkg,<<"core">>,<<"1.0.0">>},0}]}.\n')
    assert statuses(await succeed(node, "add", "--lock", str(lock)))["packages/core"] == "skipped"


async def test_add_waits_for_a_download_that_outlasts_the_client_timeout(world):
    await world.publish("oak")
    node = await world.hub()
    mirror, path = node.hub.hub.mirror, "tarballs/oak-1.0.0.tar"
    await mirror.package("oak")
    for name in ("names", "versions"):
        await mirror.listing(name)
    mirror.verified.tarball = replace(mirror.verified.tarball, wait_s=0)
    world.between.hold()
    adding = asyncio.create_task(succeed(node, "add", "oak"))
    await eventually(lambda: world.between.requests[f"/{path}"] > 0)
    world.between.gate.set()
    assert statuses(await adding)[path] == "fetched"


async def test_add_fails_if_the_storage_rejects_a_file(world, monkeypatch):
    async def refuse(spooled):
        raise Unavailable("the disk is read-only")

    await world.publish("oak")
    node = await world.hub()
    await succeed(node, "add", "oak")
    await succeed(node, "evict", "--path", "tarballs/oak-1.0.0.tar")
    monkeypatch.setattr(node.hub.hub.storage, "keep_many", refuse)
    done = await node("mirror", "add", "oak")
    assert (done.code, "oak-1.0.0.tar could not be stored" in done.out) == (1, True), done


@pytest.mark.parametrize("size", [10, 2 << 20])
async def test_add_and_import_store_files_while_caching_is_paused(world, monkeypatch, size):
    text = random.Random(0).randbytes(size).hex()
    for name in ("oak", "elm"):
        assert (await world.author.publish(package(name, text=text))).status == 201
    monkeypatch.setattr("hexhub.storage.disk.disk_reserve.free_bytes", lambda folder: 100 << 20)
    node, offline = await world.hub(), await world.hub(offline=True)
    index = node.hub.hub.mirror.index

    async def is_cached_by_download(name):
        path = f"tarballs/{name}-1.0.0.tar"
        assert (await node.hub.nobody.get(f"/{path}")).status == 200
        await index.wait_until_all_stored()
        return index.get(path) is not None

    assert not await is_cached_by_download("oak")
    await succeed(node, "add", "oak")
    assert not await is_cached_by_download("elm")
    await succeed(offline, "import", await world.export(node))
    assert (await offline.hub.nobody.get("/tarballs/oak-1.0.0.tar")).status == 200


async def test_repair_replaces_a_lost_object_while_caching_is_paused(world, monkeypatch):
    await world.publish("oak")
    monkeypatch.setattr("hexhub.storage.disk.disk_reserve.free_bytes", lambda folder: 100 << 20)
    node = await world.hub()
    await succeed(node, "add", "oak")
    checksum = node.hub.hub.mirror.index.get("tarballs/oak-1.0.0.tar").checksum
    (stored,) = (world.folder / "hub0/data/storage").rglob(checksum.hex())
    stored.unlink()
    done = await node("storage", "verify", "--repair")
    assert (done.code, stored.exists()) == (0, True), done


async def test_add_leaves_the_reserve_of_the_data_directory(world, monkeypatch):
    await world.publish("oak")
    monkeypatch.setattr("hexhub.storage.disk.disk_reserve.free_bytes", lambda folder: 70 << 20)
    done = await (await world.hub())("mirror", "add", "oak")
    assert (done.code, "could not be stored" in done.out) == (1, True), done


async def test_add_and_export_replace_a_lost_object(world):
    await world.publish("oak")
    node = await world.hub()
    await succeed(node, "add", "oak")
    checksum = node.hub.hub.mirror.index.get("tarballs/oak-1.0.0.tar").checksum
    (stored,) = (world.folder / "hub0/data/storage").rglob(checksum.hex())
    for arguments in (("add", "oak"), ("export", str(world.folder / "export.tar"))):
        stored.unlink()
        await succeed(node, *arguments)
        assert (await node("mirror", "verify")).code == 0
    stored.unlink()
    world.between.fault = "reset"
    done = await node("mirror", "add", "oak")
    assert (done.code, "missing or damaged" in done.out) == (1, True), done


@pytest.mark.parametrize(("status", "code"), [("404", 0), ("403", 1)])
async def test_add_needs_no_lists_unless_they_are_denied(world, status, code):
    await world.publish("oak")
    node = await world.hub()
    world.between.fault, world.between.only = status, "/names"
    await node.hub.nobody.get("/tarballs/oak-1.0.0.tar")
    world.between.only = ""
    assert (await node("mirror", "add", "oak")).code == code


async def test_withheld_names_are_neither_exported_nor_imported(world):
    for name in ("acme_auth", "oak", "elm"):
        await world.publish(name)
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", "acme_auth", "oak", "elm")
    await outside("package", "reserve", "acme_*")
    assert (await (await inside.hub.user("mara")).publish(package("oak", "9.0.0"))).status == 201
    found = statuses(await succeed(inside, "import", await world.export(outside)))
    assert {path: status for path, status in found.items() if "/" in path} == {
        "packages/elm": "fetched",
        "packages/oak": "skipped",
        "tarballs/elm-1.0.0.tar": "fetched",
        "tarballs/oak-1.0.0.tar": "skipped",
    }


async def test_quota_evicts_nothing_that_cannot_be_fetched_again(world):
    await world.publish("oak")
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", "oak")
    await succeed(inside, "import", await world.export(outside))
    for node, remaining in ((outside, []), (inside, ["1.0.0"])):
        mirror = node.hub.hub.mirror
        mirror.quota.limit = 1
        await mirror.eviction.enforce_quota()
        assert list(mirror.index.tarballs("oak")) == remaining


@pytest.mark.parametrize("upstream", ["unchanged", "unreachable", "removed", "partly removed"])
@pytest.mark.parametrize("more", [(), ("--with-docs",)])
async def test_export_after_an_entry_was_evicted_can_be_imported(world, upstream, more):
    for version in ("1.0.0", "0.9.0"):
        await world.publish("oak", version)
    await world.author.post("/api/packages/oak/releases/1.0.0/docs", data=docs())
    outside, inside = await world.hub(), await world.hub(offline=True)
    await succeed(outside, "add", "oak", *more)
    await succeed(outside, "evict", "--path", "packages/oak")
    if upstream == "unreachable":
        world.between.fault = "reset"
    for version in {"removed": ("1.0.0", "0.9.0"), "partly removed": ("1.0.0",)}.get(upstream, ()):
        world.advance()
        await world.remove("oak", version)
    file, tarball = str(world.folder / "export.tar"), "tarballs/oak-1.0.0.tar"
    omitted = [row["path"] for row in (await succeed(outside, "export", file))["omitted"]]
    imported = statuses(await succeed(inside, "import", file))
    assert (imported.get(tarball) == "fetched") == (upstream == "unchanged")
    assert omitted == ([tarball] if upstream in ("unreachable", "removed") else [])
