"""A client that waits for the builds host suspends no background download of a package."""

import asyncio
import hashlib

import pytest
from aiohttp.web import Response

from hexhub.mirror.client import latency
from tests.hexhub.mirror.read_ahead.walks import adjust, mirror_of, request

pytestmark = pytest.mark.extended
INSTALLER = b"an installer"
LIST = f"2.6.0,{hashlib.sha512(INSTALLER).hexdigest()},1.18.0,27\n"


@pytest.mark.parametrize(
    ("path", "obstacle"),
    [
        ("/installs/1.18.0/hex-2.6.0-otp-27.ez", None),
        ("/installs/1.18.0/hex-2.6.0.ez", None),
        ("/docs/oak-1.0.0.tar.gz", "the upstream or its link is slow"),
    ],
)
async def test_only_a_late_package_suspends_the_fill(world, node, path, obstacle):
    async def respond(incoming):
        if incoming.path == path:
            await asyncio.sleep(0.01)  # the hub's timer is due first
            seen.append(mirror_of(node).upstream.background_obstacle(is_fill=True))
        if incoming.path.startswith("/installs/"):
            bodies = {"csv": LIST.encode(), "signed": b"c2lnbmVk", "ez": INSTALLER}
            return Response(body=bodies[incoming.path.rpartition(".")[2]])
        return world.upstream.file_response(incoming, incoming.path)

    seen = []
    node.hub.timings.slow_archive_s = 0
    world.upstream.outage = respond
    assert (await request(node, path)).status == 200
    assert seen == [obstacle]


async def test_late_installers_do_not_mark_the_repository_as_slow(world, node, monkeypatch):
    async def respond(incoming):
        await asyncio.sleep(0.05)
        return Response(status=404)

    monkeypatch.setattr(latency, "SLOW_REQUESTS", 1)
    node.hub.timings.slow_upstream_min_s = 0
    adjust(node, wait_s=0.02)
    world.upstream.outage = respond
    assert (await request(node, "/installs/hex-1.x.csv")).status == 404
    assert mirror_of(node).upstream.background_obstacle() is None
