"""Commands change every setting of `/admin/upstream`."""

import pytest

from hexhub.formats.configuration.upstream_options import OPTIONS
from tests.hexhub.cli.commands import operated


@pytest.fixture
async def node(tmp_path, transport):
    async with operated(tmp_path, transport) as running:
        yield running


async def test_each_override_applies_until_it_is_removed(node):
    mirror = node.hub.hub.registry.settings_override
    before = mirror.effective, mirror.quota
    for name, value in zip(OPTIONS, ("500ms", "90s", "7", "2s", "9", "5G"), strict=True):
        assert (await node("mirror", "set", name, value)).code == 0
    await node("mirror", "pause")
    now = mirror.effective
    assert (now.wait_s, now.timeout_s, now.retry_delay_s, now.paused) == (0.5, 90, 2, True)
    assert (now.retry_attempts, now.connections, mirror.quota) == (7, 9, 5 << 30)
    assert "90000ms" in (await node("mirror", "settings")).out

    for name in (*OPTIONS, "complete"):
        assert (await node("mirror", "unset", name)).code == 0
    await node("mirror", "resume")
    assert (mirror.effective, mirror.quota) == before


async def test_an_invalid_or_empty_value_changes_nothing(node):
    await node("mirror", "set", "connections", "9")
    for value, problem in (("65", "1 to 64"), ("", "empty")):
        refused = await node("mirror", "set", "connections", value)
        assert (refused.code != 0, problem in refused.err) == (True, True)
    assert node.hub.hub.registry.settings_override.effective.connections == 9
