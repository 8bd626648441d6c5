"""The lists cannot confirm a package with an advisory, and builds still rarely wait for one."""

import pytest

from hexhub.formats.repository.registry_values import Severity
from tests.hexhub.mirror.release_checks import open_world, poll, releases, settle


@pytest.mark.extended
@pytest.mark.parametrize("route", ["/repo", ""])
async def test_only_the_packages_of_one_build_are_revalidated_together(tmp_path, route):
    async def revalidated_after(*names):
        await world.advance(seconds=125)
        upstream.requests.clear()
        await node.hub.hub.mirror.poller.poll()  # without the refresher, as after an hour
        for name in names:
            assert (await node.hub.nobody.get(f"{route}/packages/{name}")).status == 200
        await settle(node)
        return {path.rpartition("/")[2] for path in upstream.requests if "packages" in path}

    async with open_world(tmp_path) as world:
        upstream, node = world.upstream, await world.start("hub")
        node.hub.clock.stop()
        upstream.publish("clean", "1.0.0")
        for name in ("first", "second", "unrelated"):
            upstream.publish(name, "1.0.0")
            upstream.set_advisories(name, "1.0.0", Severity.LOW)
        await revalidated_after("unrelated")
        await revalidated_after("first", "clean", "second")

        assert await revalidated_after() == set()
        assert await revalidated_after("first") == {"first", "second"}
        assert await revalidated_after("first") == {"first"}


@pytest.mark.extended
@pytest.mark.parametrize("route", ["/repo", ""])
async def test_a_build_within_an_hour_of_another_waits_for_no_advisory(tmp_path, route):
    async def run_for(minutes):
        upstream.requests.clear()
        for _ in range(2 * minutes):
            await world.advance(seconds=30)
            await poll(node)
        return upstream.requests.pop("/packages/plug", 0)

    async with open_world(tmp_path) as world:
        upstream, node = world.upstream, await world.start("hub")
        node.hub.clock.stop()
        upstream.publish("plug", "1.0.0")
        upstream.set_advisories("plug", "1.0.0", Severity.LOW)
        await node.hub.nobody.get(path := f"{route}/packages/plug")
        assert await run_for(50) == 50
        assert (await node.hub.nobody.get(path)).headers["X-Cache"] == "HIT"

        upstream.set_advisories("plug", "1.0.0", Severity.LOW, Severity.HIGH)
        await run_for(1)
        assert len((await releases(node.hub.nobody, path))["1.0.0"].advisory_indexes) == 2
        await run_for(61)
        assert await run_for(50) == 1
