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
