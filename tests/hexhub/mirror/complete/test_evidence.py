"""The mirror is called complete only for as long as its lists and files show that."""

from datetime import timedelta

import pytest

from hexhub import config
from hexhub.node.background import storage_tasks
from tests.hexhub.mirror.complete.fills import configure, follow, run_tasks, status
from tests.hexhub.mirror.read_ahead.walks import mirror_of
from tests.hexhub.mirror.release_checks import open_world
from tests.hexhub.packages import package
from tests.support import chained_upstream
from tests.support.chained_upstream import Phase

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("failing", [["/versions"], ["/names", "/versions"]])
async def test_old_lists_are_a_degradation_while_the_upstream_responds(world, node, failing):
    world.upstream.statuses = dict.fromkeys(failing, 500)
    await follow(world, node, minutes=30)
    assert not (await status(node)).is_degraded
    await world.advance(hours=1)
    assert (await node.hub.nobody.get("/repo/packages/oak")).status == 200
    await follow(world, node)
    found = await status(node)
    assert found.is_degraded
    assert "the upstream responds, but its lists are unavailable" in found.summary
    assert (await node("mirror", "complete", "status", "--wait")).code == 1

    world.upstream.statuses = {}
    await follow(world, node, minutes=10)
    assert not (await status(node)).is_degraded


async def test_a_replaced_release_is_downloaded_after_the_next_poll(world, node):
    world.upstream.publish("fir", "1.0.0", age=timedelta())
    await follow(world, node, minutes=5)
    await world.advance(minutes=5)
    body = package("fir", "1.0.0", licenses=["Apache-2.0"])
    world.upstream.publish("fir", "1.0.0", age=timedelta(), body=body)
    for _ in range(2):
        await follow(world, node)
    mirror = mirror_of(node)
    assert await mirror.verified.read(mirror.index.get("tarballs/fir-1.0.0.tar")) == body


async def test_a_lost_file_is_pending_during_an_outage(world, node):
    hub = node.hub.hub
    world.upstream.statuses = dict.fromkeys(world.upstream.files, 503)
    await follow(world, node, minutes=5)
    checksum = mirror_of(node).index.get("tarballs/oak-1.0.0.tar").checksum
    next(node.hub.folder.rglob(f"*{checksum.hex()[4:]}")).unlink()
    await node("storage", "verify")
    tasks = storage_tasks.configured(hub, config.load({}, checkout=node.hub.folder))
    await next(each for each in tasks if each.name == "storage_fill").step()
    found = await status(node)
    assert (found.state, found.pending) == ("filling", 1)


async def test_a_lost_entry_does_not_fail_its_tarballs(world, node):
    checksum = mirror_of(node).index.get("packages/ash").checksum
    await mirror_of(node).eviction.evict_path("tarballs/ash-1.0.0.tar")
    node = await world.start("hub")
    next(node.hub.folder.rglob(f"*{checksum.hex()[4:]}")).unlink()
    await run_tasks(node)
    found = await status(node)
    assert (found.state, found.stored) == ("complete", found.files)


@pytest.mark.parametrize("verify", ["signature", "rsa"])
async def test_only_the_key_chain_continues_it_after_the_rsa_cutoff(tmp_path, verify):
    async with open_world(tmp_path, serving=chained_upstream.serving, phase=Phase.BOTH) as world:
        world.upstream.publish("oak", "1.0.0")
        node = await world.start("hub", hexhub_upstream_verify=verify)
        await configure(node, complete=True)
        await run_tasks(node)
        world.upstream.enter(Phase.NO_RSA)
        world.upstream.publish("oak", "1.0.1")
        await follow(world, node)
        row, found = mirror_of(node).index.get_any("tarballs/oak-1.0.1.tar"), await status(node)
        if verify == "signature":
            assert (row is not None, found.state, found.stored) == (True, "complete", 3)
        else:
            assert (row, found.stored) == (None, 2)
