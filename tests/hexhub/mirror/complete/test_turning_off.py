"""The files that only the complete mirror needs are hidden in a pause, and deleted with the setting."""

from unittest.mock import AsyncMock

import pytest

from hexhub.domain.operations import complete_mirror
from tests.hexhub.mirror.complete.fills import FILES, configure, filled, follow, run_tasks, status
from tests.hexhub.mirror.read_ahead.walks import install, mirror_of, output

pytestmark = pytest.mark.extended


def cached(node):
    return {row.path for row in mirror_of(node).index.all()} - {"names", "versions"}


async def test_only_the_files_that_nothing_else_needs_are_deleted(world, node):
    await install(node, "elm-1.0.0")
    assert (await node("mirror", "add", "ash@1.0.0")).code == 0
    world.upstream.publish("elm", "1.2.0", needs=["oak"])
    await follow(world, node)
    before = {row.path: row.checksum for row in mirror_of(node).index.all()}
    await configure(node, complete=False)
    await follow(world, node)
    deleted = {"tarballs/ash-2.0.0-rc.1.tar", "tarballs/elm-1.1.0.tar"}
    assert cached(node) == FILES - deleted | {"tarballs/elm-1.2.0.tar"}
    assert not filled(node)

    def discarded():
        with node.hub.hub.store.view() as view:
            return set(complete_mirror.discarded_checksums(view))

    assert discarded() == {before[path] for path in deleted}
    await follow(world, node, days=31)
    assert not discarded()


async def test_a_pause_hides_the_files_and_prevents_their_deletion(world, node):
    await configure(node, paused=True)
    await follow(world, node)
    assert (await node.hub.nobody.get("/repo/tarballs/oak-1.0.0.tar")).status != 200
    assert "paused" in (await status(node)).reason
    await configure(node, complete=False)
    await follow(world, node, days=2)
    assert filled(node) == FILES
    await configure(node, paused=False)
    await follow(world, node)
    assert not cached(node)


async def test_a_pause_stops_a_deletion_that_has_begun(world, node, monkeypatch):
    store = node.hub.hub.store
    barrier = store.barrier

    async def pause_at_barrier():
        await barrier()
        await configure(node, paused=True)

    await configure(node, complete=False)
    monkeypatch.setattr(store, "barrier", pause_at_barrier)
    await mirror_of(node).read_ahead.run()
    assert mirror_of(node).index.is_offline()
    assert filled(node) == FILES


async def test_a_hub_without_the_setting_needs_no_quorum_for_its_daily_expiry(world, monkeypatch):
    node = await world.start("hub")
    await install(node, "elm-1.0.0")
    monkeypatch.setattr(node.hub.hub.store, "barrier", barrier := AsyncMock())
    await mirror_of(node).read_ahead.run()
    barrier.assert_not_called()


async def test_unrequested_files_neither_expire_nor_appear_in_reports(world, node):
    await follow(world, node, days=100)
    assert filled(node) == FILES
    assert {each["path"] for each in await output(node, "list")} == {"names", "versions"}
    assert (await output(node, "stats"))["read_ahead"]["files"] == 0


async def test_a_member_without_the_setting_deletes_nothing(world):
    nodes = [
        await world.start_member("a", hexhub_mirror_complete="true"),
        await world.start_member("b"),
    ]
    await nodes[0].hub.hub.settings.try_publish()
    await run_tasks(*nodes)
    await follow(world, *nodes)
    for node in nodes:
        assert (await status(node)).state == "complete"
        assert filled(node) == FILES
