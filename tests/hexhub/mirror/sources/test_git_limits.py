"""The disk space and processes that mirrored Git repositories use."""

from hexhub.mirror.sources import git_copies


async def test_an_idle_copy_is_evicted_from_a_full_volume_and_rebuilt(world, monkeypatch):
    commit = world.origin.repository("acme/lib").commit({"a": b"text"})
    await world.git("ls-remote", world.url("acme/lib"))
    (head,) = world.folder.glob("data/sources/*/HEAD")
    hub = world.hub.hub
    with monkeypatch.context() as patch:
        patch.setattr("hexhub.storage.disk.disk_reserve.free_bytes", lambda folder: 70 << 20)
        await hub.files.spool.reserve.evict_if_full()
        hub.clock.advance(git_copies.IN_USE_S + 1)
        with hub.sources.repositories.copies.pinned(head.parent.name):
            await hub.files.spool.reserve.evict_if_full()
        assert head.exists()
        await hub.files.spool.reserve.evict_if_full()
        assert not head.exists()
    assert (await world.checkout("acme/lib", commit) / "a").read_text() == "text"
