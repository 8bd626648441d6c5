"""Every member of a hub that mirrors a closed upstream needs a key for reading."""

import pytest

from hexhub.config import load
from tests.hexhub.mirror.release_checks import open_world
from tests.support.polling import eventually


def test_a_proxy_of_hexpm_leaves_the_mirror_open(tmp_path):
    proxy = {"UPSTREAM_REPO_URL": "https://proxy.example.org", "UPSTREAM_AUTH_KEY": "key"}
    assert load(proxy, checkout=tmp_path).anonymous_read == "true"


@pytest.mark.extended
async def test_a_replica_without_the_upstreams_key_is_closed_too(tmp_path):
    async with open_world(tmp_path) as world:
        world.upstream.publish("oak", "1.0.0")
        voter = await world.start_member("voter", upstream_auth_key="key")
        replica = await world.start_member("replica", "replica")
        mara = await voter.hub.user("mara")
        assert (await mara.get("/repo/tarballs/oak-1.0.0.tar")).status == 200
        await eventually(lambda: not replica.hub.hub.anonymous.reads_mirror)
        for node in (voter, replica):
            for path in ("/tarballs/oak-1.0.0.tar", "/repo/packages/oak"):
                assert (await node.hub.nobody.get(path)).status == 404


async def test_the_mirror_stays_closed_without_the_key_until_the_setting_is_explicit(tmp_path):
    async def status(**settings):
        node = await world.start("branch", **settings)
        await node.hub.hub.settings.exchange_at_startup()
        return (await node.hub.nobody.get("/tarballs/oak-1.0.0.tar")).status

    async with open_world(tmp_path) as world:
        world.upstream.publish("oak", "1.0.0")
        assert await status() == 200
        assert await status(upstream_auth_key="key") == 404
        assert await status() == 404
        assert await status(anonymous_read="true") == 200
        assert await status() == 200


@pytest.mark.extended
async def test_one_voters_explicit_value_ends_the_retained_one(tmp_path):
    async with open_world(tmp_path) as world:
        first = (await world.start_member("first", upstream_auth_key="key")).hub.hub
        assert first.settings.published().retained
        await world.start_member("second", upstream_auth_key="key", anonymous_read="true")
        await eventually(lambda: not first.settings.published().retained)
        await first.settings.try_publish()
        assert not first.settings.published().retained
