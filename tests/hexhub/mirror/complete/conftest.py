"""Fixtures for the tests of the complete mirror."""

import pytest

from tests.hexhub.mirror.complete.fills import RELEASES, configure, run_tasks
from tests.hexhub.mirror.release_checks import open_world


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        for name, versions in RELEASES.items():
            for version in versions:
                world.upstream.publish(name, version)
        yield world


@pytest.fixture
async def empty_node(world):
    """A hub with the setting, whose tasks have not run."""
    node = await world.start("hub", serving_mode="hot", upstream_retry_attempts="0")
    node.hub.clock.stop()
    await configure(node, complete=True)
    return node


@pytest.fixture
async def node(world, empty_node):
    """A hub that has finished its fill."""
    await run_tasks(empty_node)
    world.upstream.requests.clear()
    return empty_node
