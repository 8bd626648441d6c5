"""Facts outlast cached files, need no quorum, and cross an air gap."""

import asyncio

import pytest

from cluster import NoLeader
from hexhub.formats.repository.registry_values import Severity
from hexhub.schema import ReleaseFacts, ReleaseFlag
from tests.hexhub.hubs import AGENT
from tests.hexhub.mirror.release_checks import add_rules, gate, open_world, poll, releases, settle
from tests.hexhub.mirror.releases.outages import unavailable
from tests.support.hex_upstream import LISTS
from tests.support.locks import mix_lock

AGPL = ["AGPL-3.0-only"]


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        for name, version in (("pine", "1.0.0"), ("pine", "1.1.0"), ("oak", "1.0.0")):
            world.upstream.publish(name, version)
        world.node = await world.start("outside")
        world.user = world.node.hub.nobody
        yield world


def stored(node):
    with node.hub.hub.store.view() as view:
        return [(row.package, row.version) for row in view.scan(ReleaseFacts)]


async def test_only_used_releases_with_facts_have_a_record(world):
    await world.user.get("/packages/pine")
    await poll(world.node)
    for name in ("pine", "oak"):
        world.upstream.set_advisories(name, "1.0.0", Severity.HIGH)
    world.upstream.remove("oak", "1.0.0")
    await world.advance(minutes=5)
    await poll(world.node)
    assert stored(world.node) == [("pine", "1.0.0")]
    applied = world.node.hub.hub.store.applied
    await world.advance(minutes=5)
    assert await gate(world.user, "pine", "1.0.0") == {"advisory"}
    await settle(world.node)
    assert world.node.hub.hub.store.applied == applied


async def test_an_advisory_applies_without_its_entry_during_an_outage(world):
    world.upstream.set_advisories("pine", "1.0.0", Severity.HIGH)
    assert await gate(world.user, "pine", "1.0.0") == {"advisory"}
    await settle(world.node)
    assert (await world.node("mirror", "evict", "pine")).code == 0
    world.upstream.outage = unavailable
    assert await gate(world.user, "pine", "1.0.0") == {"advisory"}
    assert await gate(world.user, "pine", "1.1.0") == {"incomplete"}


async def test_an_old_entry_does_not_restore_a_removed_package(world):
    assert await gate(world.user, "oak", "1.0.0") == {"passed"}
    old = dict(world.upstream.files)
    world.upstream.remove("oak", "1.0.0")
    for stale in ({}, {path: body for path, body in old.items() if "oak" in path}):
        world.upstream.stale = stale
        for _ in range(3):
            await world.advance(hours=25)
            assert await gate(world.user, "oak", "1.0.0") == {"removed"}
            for path in ("/packages/oak", "/repo/packages/oak", "/tarballs/oak-1.0.0.tar"):
                assert (await world.user.get(path)).status == 404
            emptied = await world.user.get("/repo/packages/oak", User_Agent=AGENT)
            assert (emptied.status, "was removed" in emptied.headers["X-Hex-Message"]) == (
                200,
                True,
            )
            for path in ("/packages/oak", "/repo/packages/unknown"):
                assert (await world.user.get(path, User_Agent=AGENT)).status == 404
    world.upstream.stale = {}
    world.upstream.publish("oak", "1.0.0")
    await world.advance(minutes=5)
    assert await gate(world.user, "oak", "1.0.0") == {"passed"}


@pytest.mark.extended
@pytest.mark.parametrize("failure", ["refused", "hanging"])
async def test_facts_apply_while_they_cannot_be_written(world, monkeypatch, failure):
    store, recovered = world.node.hub.hub.store, asyncio.Event()
    assert await gate(world.user, "pine", "1.1.0") == {"passed"}
    world.upstream.remove("pine", "1.1.0")
    world.upstream.set_advisories("pine", "1.0.0", Severity.HIGH)
    await world.advance(minutes=5)

    async def transact(*_):
        if failure == "hanging":
            await recovered.wait()
        raise NoLeader("no quorum")

    with monkeypatch.context() as patch:
        patch.setattr(store, "transact", transact)
        assert await gate(world.user, "pine", "1.1.0") == {"removed"}
        assert await gate(world.user, "pine", "1.0.0") == {"advisory"}
        assert stored(world.node) == []
        recovered.set()
    await settle(world.node)
    assert ("pine", "1.0.0") in stored(world.node)


async def test_a_package_with_many_flagged_releases_is_stored_in_bounded_transactions(world):
    mirror, at = world.node.hub.hub.mirror, world.upstream.now()
    flags = [
        ReleaseFlag(id=f"GHSA-{n}", text="x" * 10_000, aliases=("y" * 500,) * 50, seen_at=at)
        for n in range(80)
    ]
    mirror.imports.add_facts(
        ReleaseFacts(upstream="", package="pine", version=f"2.0.{n}", flags=flags)
        for n in range(20)
    )
    await mirror.facts.flush()
    await mirror.facts.accept_withdrawals("pine", at)
    assert [each.flags for each in mirror.facts.get("pine").facts.values()] == [()] * 20


@pytest.mark.extended
@pytest.mark.parametrize("ending", ["later export", "eviction"])
async def test_a_withdrawal_crosses_the_air_gap(world, ending):
    inside = await world.start("inside", offline="true")
    world.upstream.set_advisories("pine", "1.0.0", Severity.HIGH)
    for _ in range(2):
        assert await gate(world.user, "pine", "1.0.0") == {"advisory"}
        world.upstream.set_advisories("pine", "1.0.0")
        await world.advance(minutes=5)
    await world.transfer(world.node, inside)
    assert await gate(inside.hub.nobody, "pine", "1.0.0") == {"advisory"}
    if ending == "eviction":
        assert (await inside("mirror", "evict", "--yes", "--path", "packages/pine")).code == 0
        assert (await inside("mirror", "import", str(world.folder / "export.tar"))).code == 0
    else:
        await world.advance(hours=24)
        await world.transfer(world.node, inside)
    assert await gate(inside.hub.nobody, "pine", "1.0.0") == {"passed"}


async def test_a_license_outlasts_its_tarball_and_a_listing_downloads_only_one(world):
    upstream = world.upstream
    upstream.publish("pine", "2.0.0", licenses=AGPL)
    upstream.publish("pine", "0.9.0", licenses=AGPL)
    await add_rules(world.node, "license deny AGPL-*")
    assert await releases(world.user, "/repo/packages/pine") == {}
    assert [path for path in upstream.requests if "tarballs" in path] == [
        "/tarballs/pine-2.0.0.tar"
    ]
    assert await gate(world.user, "pine", "1.0.0") == {"passed"}
    assert (await world.user.get("/tarballs/pine-0.9.0.tar")).status == 403
    await settle(world.node)

    assert (await world.node("mirror", "evict", "--quota", "0")).code == 0
    user = (await world.start("outside")).hub.nobody
    upstream.outage = unavailable
    assert list(await releases(user, "/repo/packages/pine")) == ["1.0.0"]
    assert await gate(user, "pine", "0.9.0") == {"license"}
    assert await gate(user, "pine", "1.1.0") == {"incomplete"}
    assert (await user.get("/tarballs/pine-1.1.0.tar")).status == 503


async def test_a_replaced_tarball_is_evaluated_by_its_new_license(world):
    await add_rules(world.node, "license deny AGPL-*")
    assert (await world.user.get("/tarballs/pine-1.1.0.tar")).status == 200
    world.upstream.publish("pine", "1.1.0", licenses=AGPL)
    await world.advance(minutes=5)
    assert (await world.user.get("/tarballs/pine-1.1.0.tar")).status == 403


@pytest.mark.extended
@pytest.mark.parametrize(
    "record",
    [
        "text",
        {"version": "1.0.0"},
        {"package": "../pine", "version": "1.0.0"},
        {"package": "pine", "version": "1.0.0", "entry_at": "2026-01-01T00:00:00"},
        {"package": "pine", "version": "1.0.0", "entry_at": "9999-12-31T00:00:00Z"},
        {
            "package": "pine",
            "version": "1.0.0",
            "flags": [{"id": "X", "severity": -1, "seen_at": "2026-01-01T00:00:00Z"}],
        },
    ],
)
async def test_an_invalid_imported_record_is_rejected(world, record):
    admin = await world.node.hub.user("root", admin=True, permissions=("admin",))
    response = await admin.post("/api/admin/mirror/facts", {"facts": [record]})
    assert (response.status, stored(world.node)) == (422, [])


@pytest.mark.extended
@pytest.mark.parametrize("lists", ["not polled", "refused"])
@pytest.mark.parametrize(
    ("change", "expected"), [("removal", "removed"), ("advisory", "contradicted")]
)
async def test_an_old_entry_does_not_outlast_an_old_list(world, lists, change, expected):
    upstream, tarball = world.upstream, "/tarballs/pine-1.1.0.tar"
    await add_rules(world.node, "advisory high")
    for path in ("/names", "/versions", tarball):
        assert (await world.user.get(path)).status == 200
    old = {"/packages/pine": upstream.files["/packages/pine"]}
    if change == "removal":
        upstream.remove("pine", "1.1.0")
    else:
        upstream.stale = old
        upstream.set_advisories("pine", "1.1.0", Severity.HIGH)
    await world.advance(minutes=5)
    await poll(world.node)
    upstream.stale = old
    upstream.statuses = dict.fromkeys(LISTS if lists == "refused" else (), 403)
    for _ in range(4):
        await world.advance(hours=25)
        assert await gate(world.user, "pine", "1.1.0") == {expected}
        assert (await world.user.get(tarball)).status == 403


async def test_a_list_that_catches_up_restores_a_removed_tarball(world):
    upstream, tarball = world.upstream, "/tarballs/pine-1.1.0.tar"
    await add_rules(world.node, "advisory high")
    assert (await world.user.get(tarball)).status == 200
    upstream.remove("pine", "1.1.0")
    await world.advance(minutes=5)
    await poll(world.node)
    assert (await world.node("mirror", "evict", "--path", "packages/pine")).code == 0
    upstream.freeze(*LISTS)
    upstream.publish("pine", "1.1.0")
    await world.advance(minutes=5)
    assert await gate(world.user, "pine", "1.1.0") == {"removed"}
    upstream.stale = {}
    await world.advance(minutes=5)
    await poll(world.node)
    assert (await world.user.get(tarball)).status == 200
    assert world.node.hub.hub.mirror.index.get(tarball[1:]).removed_at is None


async def test_a_withdrawal_can_be_accepted_after_the_package_was_evicted(world):
    world.upstream.set_advisories("pine", "1.0.0", Severity.HIGH)
    assert await gate(world.user, "pine", "1.0.0") == {"advisory"}
    world.upstream.set_advisories("pine", "1.0.0")
    await world.advance(minutes=5)
    for selection in (["pine"], ["--path", "packages/pine"]):
        assert (await world.node("mirror", "evict", *selection)).code == 0
    assert await gate(world.user, "pine", "1.0.0") == {"passed"}


async def test_a_contradicted_release_is_not_suggested_as_the_update(world):
    upstream = world.upstream
    upstream.set_advisories("pine", "1.0.0", Severity.HIGH)
    upstream.freeze("/packages/pine")
    upstream.set_advisories("pine", "1.1.0", Severity.HIGH)
    await world.user.get("/versions")
    report = (await world.user.post("/api/check", data=mix_lock({"pine": "1.0.0"}))).value
    assert [each["clean_version"] for each in report["findings"]] == [None]
