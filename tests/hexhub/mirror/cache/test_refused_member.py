"""An upstream that refuses one member hides no package."""

import pytest
from aiohttp.web import Response

from tests.hexhub.storage.conftest import cluster as cluster
from tests.support import hex_upstream

pytestmark = pytest.mark.release

NAMES = [f"lib{number}" for number in range(48)]


async def test_a_members_not_found_is_final_only_if_the_registry_agrees(cluster, tmp_path):
    async with hex_upstream.serving() as upstream:
        for name in NAMES:
            upstream.publish(name, "1.0.0")

        async def refuse_some(request):
            if request.headers["Authorization"] == "refused":
                return Response(status=403)
            return upstream.file_response(request, request.path)

        upstream.outage = refuse_some
        valid, refused = (
            upstream.settings(tmp_path) | {"upstream_auth_key": key, "anonymous_read": "true"}
            for key in ("valid", "refused")
        )
        healthy, _, broken = await cluster.form(valid, valid, refused)
        replica = await cluster.add("replica", cluster_role="replica", **refused)

        async def status(member, path):
            return (await member.client.nobody.get(path)).status

        async def assert_installs(member, names):
            for name in names:
                assert await status(member, f"/packages/{name}") == 200
                assert await status(member, f"/tarballs/{name}-1.0.0.tar") == 200

        await assert_installs(healthy, NAMES[:12])  # no list is cached yet
        await assert_installs(replica, NAMES[12:24])
        await assert_installs(broken, NAMES[36:])
        assert "returned status 403" in await broken.hub.mirror.access_probe.run()
        assert await healthy.hub.mirror.access_probe.run() == ""
        assert await status(healthy, "/names") == 200
        assert await healthy.hub.mirror.flush()
        await broken.hub.store.barrier()
        await assert_installs(broken, NAMES[24:36])

        for path in (f"/packages/unknown{number}" for number in range(9)):
            assert (await status(healthy, path), upstream.requests[path]) == (404, 0)
