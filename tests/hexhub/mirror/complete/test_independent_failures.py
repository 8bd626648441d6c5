"""A failing host, a failing entry or a long fill delays no other download."""

import asyncio
import socket

import pytest
from aiohttp.web import Response

from hexhub.mirror.complete.fill import WORKERS
from tests.hexhub.mirror.complete.fills import configure, exceptions, follow, run_tasks
from tests.hexhub.mirror.read_ahead.walks import mirror_of, request
from tests.hexhub.mirror.release_checks import open_world
from tests.support import generated_upstream
from tests.support.polling import eventually

pytestmark = pytest.mark.extended


async def test_an_unreachable_builds_host_stops_no_package_and_is_named(tmp_path):
    with generated_upstream.serving(tmp_path / "upstream", 3) as upstream:
        upstream.refuse_builds()
        settings = {name.lower(): value for name, value in upstream.settings.items()}
        async with open_world(tmp_path) as world:
            node = await world.start("hub", upstream_builds_url=upstream.builds_url, **settings)
            await configure(node, complete=True)
            await run_tasks(node)
            path = f"tarballs/lib0-{upstream.publish('lib0')}.tar"
            await follow(world, node)
            assert mirror_of(node).index.get_any(path)
            stats = upstream.stats()  # the repository has the installers for older Elixir versions
            files = stats["files"] + stats["installers"]
            assert mirror_of(node).complete.status().stored == files - stats["installers"] // 2
            reasons = (await exceptions(node)).values()
            assert reasons
            assert all(upstream.builds_url.removeprefix("http://") in each for each in reasons)

            upstream.refuse_builds(False)
            for _ in range(2):
                await follow(world, node, hours=1)
            assert await exceptions(node) == {}
            assert mirror_of(node).complete.status().stored == files


@pytest.mark.parametrize("requester", ["client", "fill"])
async def test_a_redirect_to_an_unreachable_builds_host_stops_no_package(world, node, requester):
    async def respond(incoming):
        if incoming.path.startswith("/installs/"):
            return Response(status=301, headers={"Location": builds_url + incoming.path})
        return world.upstream.file_response(incoming, incoming.path)

    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        builds_url = f"http://127.0.0.1:{refusing.getsockname()[1]}"
        world.upstream.outage = respond
        if requester == "client":
            assert (await request(node, "/installs/hex-1.x.csv")).status == 503
        else:
            await follow(world, node, hours=2)
            reasons = await exceptions(node)
            for name in ("hex-1.x.csv", "rebar3-1.x.csv"):
                host = reasons[f"installs/{name}"].partition(" cannot be reached: ")[0]
                assert f"http://{host}" == builds_url
        assert mirror_of(node).upstream.background_obstacle(is_fill=True) is None
        assert (await request(node, "/docs/oak-1.0.0.tar.gz")).status == 200


async def test_past_failures_of_an_entry_do_not_delay_its_next_release(world, node):
    world.upstream.statuses["/packages/oak"] = 403
    world.upstream.publish("oak", "1.1.0")
    for _ in range(9):
        await follow(world, node, minutes=30)
    world.upstream.statuses.clear()
    world.upstream.publish("oak", "1.2.0")
    for _ in range(3):
        await follow(world, node)
    assert mirror_of(node).index.get_any("tarballs/oak-1.2.0.tar")


async def test_a_new_release_does_not_wait_for_a_worker_of_the_fill(world, node):
    async def respond(incoming):
        if incoming.path.startswith("/tarballs/old"):
            await gate.acquire()
        return world.upstream.file_response(incoming, incoming.path)

    mirror, gate = mirror_of(node), asyncio.Semaphore(0)
    for number in range(WORKERS + 2):
        world.upstream.publish(f"old{number}", "1.0.0")
    world.upstream.outage = respond
    filling = asyncio.create_task(follow(world, node))
    await eventually(lambda: len(mirror.complete.coverage.running) == WORKERS)
    world.upstream.publish("oak", "1.1.0")
    node.hub.clock.advance(31)
    await mirror.poller.poll()
    await mirror.complete.update_coverage()
    await eventually(lambda: "oak" in mirror.complete.coverage.running)
    for _ in range(WORKERS + 2):
        gate.release()
    await filling
    assert mirror.index.get_any("tarballs/oak-1.1.0.tar")
