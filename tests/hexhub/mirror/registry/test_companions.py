"""The first package with an advisory starts the revalidation of the build's other ones."""

import pytest

from hexhub.formats.repository.registry_values import Severity
from tests.hexhub.mirror.release_checks import open_world, poll, settle


@pytest.mark.extended
@pytest.mark.parametrize("route", ["/repo", ""])
async def test_only_the_packages_of_one_build_are_revalidated_together(tmp_path, route):
    async def revalidated_after(*names):
        await world.advance(seconds=125)
        upstream.requests.clear()
        await poll(node)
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
