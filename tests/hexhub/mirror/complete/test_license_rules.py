"""A license rule reads as few tarballs on a complete mirror as on any other hub."""

import pytest

from tests.hexhub.mirror.complete.fills import downloads, follow
from tests.hexhub.mirror.read_ahead.walks import mirror_of
from tests.hexhub.mirror.release_checks import add_rules, releases

pytestmark = pytest.mark.extended

VERSIONS = [f"1.0.{number}" for number in range(9)]


def publish(world):
    for version in VERSIONS:
        world.upstream.publish(
            "big", version, licenses=["AGPL-3.0" if version == "1.0.3" else "MIT"]
        )


def record_reads(node, monkeypatch):
    licenses, paths = mirror_of(node).licenses, set()
    read = licenses.read
    monkeypatch.setattr(licenses, "read", lambda row: paths.add(row.path) or read(row))
    return paths


@pytest.mark.parametrize("origin", ["fill", "transfer"])
async def test_an_entry_needs_one_tarball_and_a_download_its_own(world, node, monkeypatch, origin):
    publish(world)
    await follow(world, node)
    if origin == "transfer":
        await world.transfer(node, node := await world.start("gap", offline="true"))
    await add_rules(node, "license deny AGPL-*")
    paths = record_reads(node, monkeypatch)
    assert list(await releases(node.hub.nobody, "/repo/packages/big")) == VERSIONS
    assert paths == {"tarballs/big-1.0.8.tar"}

    assert (await node.hub.nobody.get("/repo/tarballs/big-1.0.3.tar")).status == 403
    assert "1.0.3" not in await releases(node.hub.nobody, "/repo/packages/big")


async def test_a_denied_release_is_no_stand_in(world, node):
    await add_rules(node, "license deny AGPL-*", "deny big == 1.0.8")
    publish(world)
    await follow(world, node)
    assert list(await releases(node.hub.nobody, "/repo/packages/big")) == VERSIONS[:-1]
    assert "tarballs/big-1.0.8.tar" not in downloads(world)


@pytest.mark.parametrize("cause", ["outage", "offline"])
async def test_a_stored_release_replaces_an_unavailable_stand_in(world, node, monkeypatch, cause):
    publish(world)
    await follow(world, node)
    await mirror_of(node).eviction.evict_path("tarballs/big-1.0.8.tar")
    world.upstream.statuses = dict.fromkeys(world.upstream.files, 503)
    if cause == "offline":
        node = await world.start("hub", offline="true")
    await add_rules(node, "license deny AGPL-*")
    paths = record_reads(node, monkeypatch)
    assert set(await releases(node.hub.nobody, "/repo/packages/big")) >= set(VERSIONS[:-1])
    assert paths == {"tarballs/big-1.0.7.tar"}


async def test_an_assumed_license_is_named_with_the_command_that_checks_it(world, node):
    world.upstream.publish("fir", "1.0.0")
    world.upstream.publish("fir", "2.0.0", licenses=["AGPL-3.0"])
    await follow(world, node)
    await add_rules(node, "license deny AGPL-*")
    response = await node.hub.nobody.get("/repo/packages/fir")
    text = response.headers["x-hex-message"]
    assert (response.status, "every release" in text, "is assumed" in text) == (403, False, True)
    assert "`hexhub mirror add fir@1.0.0`" in text
    world.upstream.publish("top", "1.0.0", needs=["fir"])
    await follow(world, node)
    for wanted in ("fir", "fir@~> 1.0", "top"):
        failed = await node("mirror", "add", wanted)
        assert (failed.code, "hexhub mirror add fir@VERSION" in failed.out) == (1, True)
    assert (await node("mirror", "add", "fir@1.0.0")).code == 0
    node.hub.clock.advance(2)
    assert list(await releases(node.hub.nobody, "/repo/packages/fir")) == ["1.0.0"]
