"""The complete mirror has the client versions that the setup script recommends."""

from hashlib import sha512

import pytest

from hexhub.snippets.setup_script import NEWEST_HEX, NEWEST_REBAR3
from tests.hexhub.mirror.complete.fills import configure, filled, follow

pytestmark = pytest.mark.extended


async def test_it_stores_the_recommended_and_the_newest_versions(world):
    wanted = set()
    for name, file, known in (
        ("hex.csv", "hex-{}-otp-{}.ez", NEWEST_HEX),
        ("rebar.csv", "rebar3-{}-otp-{}", NEWEST_REBAR3),
    ):
        rows = ""
        for version in ("1.0.0", known, "9.0.0"):
            for elixir, otp in (("1.15.0", "26"), ("1.18.0", "27")):
                path = f"installs/{elixir}/{file.format(version, otp)}"
                world.upstream.files[f"/{path}"] = path.encode()
                rows += f"{version},{sha512(path.encode()).hexdigest()},{elixir},{otp}\n"
                wanted |= {path} if version != "1.0.0" else set()
        world.upstream.files[f"/installs/{name}"] = rows.encode()
        world.upstream.files[f"/installs/{name}.signed"] = b"c2lnbmVk"
    node = await world.start("hub", upstream_builds_url=world.upstream.url)
    await configure(node, complete=True)
    await follow(world, node)
    await follow(world, node)
    assert {path for path in filled(node) if path.startswith("installs/1.")} == wanted


async def test_a_setup_learns_whether_the_hub_serves_installers(world):
    async def has_installers(node):
        return (await node.hub.nobody.get("/setup/profile")).value["has_installers"]

    settings = {"upstream_builds_url": world.upstream.url}
    assert not await has_installers(await world.start("without", **settings))

    world.upstream.files["/installs/hex.csv"] = f"2.6.0,{'0' * 128},1.18.0,27\n".encode()
    node = await world.start("with", **settings)
    assert await has_installers(node)
    await configure(node, paused=True)
    assert await has_installers(node)
