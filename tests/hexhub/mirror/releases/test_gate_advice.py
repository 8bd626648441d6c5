"""The gate's advice for an upstream release whose fix a rule blocks."""

from datetime import timedelta

import pytest

from hexhub.formats.repository.registry import Severity
from tests.hexhub.mirror.release_checks import add_rules, open_world
from tests.support.locks import mix_lock

pytestmark = pytest.mark.extended


async def test_a_fix_in_the_cooldown_is_named_unless_it_is_denied(tmp_path):
    async def advice():
        response = await user.post("/api/check?format=text", data=mix_lock({"web": "1.0.0"}))
        return response.body.decode()

    async with open_world(tmp_path) as world:
        world.upstream.publish("web", "1.0.0")
        world.upstream.publish("web", "1.0.1", age=timedelta(hours=1))
        world.upstream.set_advisories("web", "1.0.0", Severity.HIGH)
        node = await world.start("hub")
        user = await node.hub.user("mara")
        await add_rules(node, "cooldown 7d")
        assert "update to 1.0.1 after the hub's cooldown" in await advice()
        await add_rules(node, "deny web == 1.0.1")
        assert "no newer clean version is known" in await advice()
