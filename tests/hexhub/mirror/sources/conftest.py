"""The fixture that these tests share."""

import pytest

from tests.hexhub.mirror.sources.world import with_source


@pytest.fixture
async def world(tmp_path):
    async with with_source(tmp_path) as world:
        yield world
