"""Blocks that no administrator named are explained: advisories, and blocked dependencies."""

from datetime import timedelta

import pytest

from hexhub.formats.repository.registry import Dependency, Severity
from tests.hexhub.mirror.read_ahead.walks import follow, install
from tests.hexhub.mirror.release_checks import add_rules, open_world

pytestmark = pytest.mark.extended


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        for name in ("web", "lib", "settled"):
            world.upstream.publish(name, "1.0.0")
        world.node = await world.start("hub", serving_mode="hot")
        await install(world.node, "web-1.0.0")
        yield world


async def test_mix_prints_an_advisory_only_for_a_recently_used_release(world):
    async def message(agent="Hex/2.6.0 (Elixir/1.19.0) (OTP/28)", **later):
        await follow(world, node, **later)
        response = await node.hub.nobody.get("/repo/packages/web", **{"User-Agent": agent})
        return response.headers.get("x-hex-message")

    node, upstream = world.node, world.upstream
    await add_rules(node, "advisory high")
    for version in ("1.0.1", "1.0.2"):
        upstream.publish("web", version)
        await follow(world, node)
    upstream.set_advisories("web", "1.0.1", Severity.HIGH)
    assert await message() is None
    upstream.set_advisories("web", "1.0.0", Severity.HIGH)
    assert "The hub blocks web 1.0.0 (it has the advisory GHSA-web-1.0.0-HIGH)." in await message()
    assert await message("Hex/2.4.2 (Elixir/1.19.0) (OTP/28)") is None
    assert await message(days=7) is None


async def test_an_exemption_names_the_dependencies_that_still_block_it(world):
    node, upstream, young = world.node, world.upstream, timedelta(hours=1)
    await add_rules(node, "cooldown 7d")
    upstream.publish("deep", "1.0.0", age=young)
    upstream.publish("option", "1.0.0", age=young)
    upstream.publish("settled", "1.1.0", age=young)
    upstream.publish("lib", "1.1.0", age=young, needs=["deep"])
    needs = [Dependency("lib", "~> 1.1"), "settled", Dependency("option", "~> 1.0", True)]
    upstream.publish("web", "1.0.1", age=young, needs=needs)
    upstream.statuses["/packages/lib"] = 503
    await follow(world, node)
    explain = ("rules", "explain", "web", "1.0.1")

    allowed = await node("rules", "allow", "web", "--version", "== 1.0.1", "--despite", "cooldown")
    assert (allowed.code, "could not be looked up" in allowed.err) == (0, True)
    upstream.statuses.clear()
    await world.advance(minutes=2)

    deep, lib = (f"hexpm/{each} (rule 'cooldown *')" for each in ("deep 1.0.0", "lib 1.1.0"))
    explained = await node(*explain)
    assert (explained.code, f"dependencies: {deep}, {lib}." in explained.err) == (0, True)
    assert (
        f"dependencies: {deep}."
        in (await node("rules", "allow", "lib", "--despite", "cooldown")).err
    )
    await add_rules(node, "allow-despite-cooldown deep")
    assert (await node(*explain)).err == ""
