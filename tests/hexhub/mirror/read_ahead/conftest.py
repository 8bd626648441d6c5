"""Fixtures for the tests of read-ahead."""

import pytest

from tests.hexhub.mirror.read_ahead.walks import install
from tests.hexhub.mirror.release_checks import open_world


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        for name in ("web", "extra"):
            world.upstream.publish(name, "1.0.0")
        yield world


@pytest.fixture
async def node(world):
    """A hub through which a client has installed web 1.0.0."""
    node = await world.start("hub", serving_mode="hot")
    node.hub.clock.stop()
    await install(node, "web-1.0.0")
    return node
