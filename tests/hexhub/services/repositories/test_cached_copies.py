"""mix and rebar3 receive a response that replaces their cached copy of a blocked package."""

import json

import pytest

from hexhub.errors import NotFound, Unavailable
from hexhub.formats.repository import envelope, registry
from tests.hexhub.cli.notices.name_scene import scene as scene
from tests.hexhub.hubs import AGENT
from tests.support.advisories import record

pytestmark = pytest.mark.extended

REBAR3 = "hex_core/0.19.0 (rebar3/3.28.0) (httpc)"


async def replaced(scene, name="jason", base="/repo"):
    """Return whether mix's entry and rebar3's tarball are replaced."""
    entry = await scene.mara.get(f"{base}/packages/{name}", User_Agent=AGENT)
    tarball = await scene.mara.get(f"{base}/tarballs/{name}-1.0.0.tar", User_Agent=REBAR3)
    return entry.status == 200 and not decode(entry).releases, b"BLOCKED BY" in tarball.body


def decode(response):
    return registry.decode_package(envelope.read_unverified(response.body, size_max=10_000))


@pytest.mark.parametrize("target", ["hexpm/jason", "acme/billing", "oban/oban_pro"])
async def test_only_an_authorized_hex_client_receives_an_empty_entry(scene, target):
    await scene.run(f"rules deny {target}")
    repository, name = target.split("/")
    path = f"/repo/repos/{repository}/packages/{name}".replace("/repos/hexpm", "")
    headers = {"User-Agent": AGENT}
    for _ in range(3):  # the response cache must not serve it to another client
        body = (await scene.mara.request("GET", path, headers=headers)).body
        entry = registry.decode_package(envelope.read_unverified(body, size_max=1000))
        assert entry == registry.RegistryPackage(name, repository)
    assert (await scene.mara.get(path)).status == 403
    anonymous = await scene.hub.nobody.request("GET", path, headers=headers)
    assert anonymous.status == (200 if repository == "hexpm" else 404)


@pytest.mark.parametrize("error", [NotFound, Unavailable])
async def test_a_rule_applies_although_the_lookup_fails(scene, monkeypatch, error):
    async def fail(*arguments, **options):
        raise error("no such file")

    await scene.run("mirror evict jason")
    monkeypatch.setattr(scene.hub.hub.mirror.releases, "package", fail)
    monkeypatch.setattr(scene.hub.hub.mirror, "tarball", fail)
    assert await replaced(scene) == (False, False)
    await scene.run("rules deny jason --version 1.0.0")
    assert await replaced(scene) == (True, True)
    await scene.run("rules allow j*")
    assert await replaced(scene) == (True, True)


async def test_a_reservation_replaces_only_packages_that_were_served(scene):
    await scene.run("package reserve jas*")
    assert await replaced(scene) == (True, True)
    for name in ("jasper", "billing"):
        assert await replaced(scene, name) == (False, False)


async def test_a_reverted_release_can_be_blocked(scene):
    await scene.mara.delete("/api/repos/acme/packages/billing/releases/1.0.0")
    await scene.run("rules deny acme/billing")
    assert await replaced(scene, "billing", "/repos/acme") == (True, True)


async def test_the_merged_entry_follows_an_imported_advisory(scene):
    file = scene.folder / "advisory.json"
    for day, expected in ((2, ["A-1"]), (3, [])):
        await scene.mara.get("/repo/packages/jason")
        file.write_text(json.dumps(record("A-1", "jason", day=day, withdrawn=not expected)))
        await scene.run(f"advisory import {file}")
        entry = decode(await scene.mara.get("/repo/packages/jason"))
        assert [entry.advisories[at].id for at in entry.releases[0].advisory_indexes] == expected


async def test_the_merged_entry_omits_an_administrators_text(scene):
    file = scene.folder / "advisory.json"
    file.write_text(json.dumps(record("A-1", "jason", summary="Also in billing")))
    await scene.run(f"advisory import {file}")
    (advisory,) = decode(await scene.hub.nobody.get("/repo/packages/jason")).advisories
    assert advisory.summary == "A-1"


async def test_a_move_does_not_unblock_the_old_location(scene):
    await scene.run("rules deny acme/billing")
    await scene.run("package move acme/billing zenith")
    assert await replaced(scene, "billing", "/repos/acme") == (True, True)


async def test_an_allow_rule_in_another_letter_case_does_not_retain_a_cached_copy(scene):
    await scene.mara.delete("/api/repos/acme/packages/billing/releases/1.0.0")
    await scene.run("rules deny acme/bill*")
    await scene.run("rules allow acme/Billing")
    assert await replaced(scene, "billing", "/repos/acme") == (True, True)


@pytest.mark.parametrize(
    ("allowed", "is_replaced"),
    [("b*", True), ("billing --version 2.0.0", True), ("billi*", False), ("billing", False)],
)
async def test_only_an_overriding_allow_rule_retains_a_cached_copy(scene, allowed, is_replaced):
    await scene.mara.delete("/api/repos/acme/packages/billing/releases/1.0.0")
    await scene.run("rules deny acme/bill*")
    await scene.run(f"rules allow acme/{allowed}")
    assert await replaced(scene, "billing", "/repos/acme") == (is_replaced, is_replaced)


@pytest.mark.parametrize(("error", "status"), [(NotFound, 404), (Unavailable, 200)])
async def test_an_allowlist_applies_during_an_outage(scene, monkeypatch, error, status):
    async def fail(*arguments, **options):
        raise error("no such file")

    await scene.run("mirror evict jason")
    await scene.run("rules deny *")
    monkeypatch.setattr(scene.hub.hub.mirror.releases, "package", fail)
    entry = await scene.mara.get("/repo/packages/jason", User_Agent=AGENT)
    assert entry.status == status
    if status == 200:
        assert not decode(entry).releases
        assert "is blocked by the rule 'deny *'" in entry.headers["x-hex-message"]
        await scene.run("rules allow jason --version 1.0.0")
        entry = await scene.mara.get("/repo/packages/jason", User_Agent=AGENT)
        assert "cannot be looked up" in entry.headers["x-hex-message"]
    await scene.run("rules allow jason")
    assert await replaced(scene) == (False, False)
