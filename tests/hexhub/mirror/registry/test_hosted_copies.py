"""A copy that was imported during an outage does not hide the upstream's advisories."""

import asyncio

import pytest

from hexhub.formats.repository.registry_values import Severity
from tests.hexhub.mirror.release_checks import gate, open_world, releases
from tests.hexhub.mirror.releases.outages import unavailable
from tests.hexhub.packages import package
from tests.support.source_registry import Registry

ORIGINAL, PATCHED = package("jason", "1.0.0"), package("jason", "1.0.1", "patched")


async def import_during_an_outage(world, *bodies):
    upstream, source = world.upstream, Registry("hexpm")
    upstream.publish("jason", "1.0.0", body=ORIGINAL)
    upstream.publish("jason", "1.1.0")
    upstream.set_advisories("jason", "1.0.0", Severity.CRITICAL)
    upstream.outage = unavailable
    node = await world.start("hub", upstream_retry_attempts="0")
    user = await node.hub.user("mara")
    for body in bodies:
        source.add(body)
    for path, content in source.build().files.items():
        if not path.startswith("/api/"):
            (file := world.folder / f"source{path}").parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(content)
    options = ("--repository", "hexpm", "--user", "mara")
    done = await node("import", "static", str(world.folder / "source"), *options)
    assert done.code == 0, done
    assert await gate(user, "jason", "1.0.0") == {"incomplete"}
    upstream.outage, upstream.stale = None, {"/names": b"<html>Sign in to the proxy</html>"}
    await world.advance(minutes=2)
    assert await gate(user, "jason", "1.0.0") == {"incomplete"}
    upstream.stale = {}
    await world.advance(minutes=2)
    return user


@pytest.mark.extended
@pytest.mark.parametrize(
    ("bodies", "listed", "outcome"),
    [
        pytest.param([ORIGINAL], ["1.0.0", "1.1.0"], "advisory", id="copy"),
        pytest.param([ORIGINAL, PATCHED], ["1.0.0", "1.0.1"], "advisory", id="fork"),
        pytest.param([package("jason", "1.0.0", "ours")], ["1.0.0"], "passed", id="namesake"),
    ],
)
async def test_the_advisory_follows_the_checksum(tmp_path, bodies, listed, outcome):
    async with open_world(tmp_path) as world:
        user = await import_during_an_outage(world, *bodies)
        assert await gate(user, "jason", "1.0.0") == {outcome}
        await user.hub.hub.mirror.names.check_names()
        assert list(await releases(user, "/repo/packages/jason")) == listed
        assert await gate(user, "jason", "1.0.0") == {outcome}


async def test_only_a_flagged_version_depends_on_the_upstream(tmp_path):
    async with open_world(tmp_path) as world:
        user = await import_during_an_outage(world, ORIGINAL, PATCHED)
        await user.hub.hub.mirror.names.check_names()
        world.upstream.outage = unavailable
        assert await gate(user, "jason", "1.0.1") == {"passed"}
        assert not world.upstream.requests["/packages/jason"]
        assert await gate(user, "jason", "1.0.0") == {"incomplete"}


async def test_the_comparison_ends_at_the_gates_deadline(tmp_path, monkeypatch):
    async with open_world(tmp_path) as world:
        user = await import_during_an_outage(world, ORIGINAL)
        user.hub.timings.lock_check_s = 0.01
        copies = user.hub.hub.mirror.names.hosted_copies
        monkeypatch.setattr(copies, "_entry", lambda name: asyncio.Event().wait())
        assert await gate(user, "jason", "1.0.0") == {"incomplete"}
