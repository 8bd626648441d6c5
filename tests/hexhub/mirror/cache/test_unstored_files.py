"""A verified file is served although storage refuses it, or does not respond."""

import asyncio
import random

import pytest

from hexhub.errors import StorageFull
from hexhub.storage import Spooled
from hexhub.storage.caches.unstored import OpenFile, UnstoredFiles
from tests.hexhub.mirror.release_checks import open_world, settle
from tests.support.packages import tarball

PATH = "/tarballs/large-1.0.0.tar"
BODY = tarball("large", "1.0.0", {"data": random.Random(1).randbytes(1_200_000)})


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        world.upstream.publish("large", "1.0.0", body=BODY)
        world.node = await world.start("hub", serving_mode="hot")
        yield world


async def test_a_full_storage_does_not_stop_downloads(world, monkeypatch):
    async def refuse(_):
        raise StorageFull("no space")

    node, storage = world.node, world.node.hub.hub.storage
    with monkeypatch.context() as full:
        full.setattr(storage, "keep", refuse)
        full.setattr(storage, "keep_many", refuse)
        for path in (PATH, PATH, "/names", "/docs/large-1.0.0.tar.gz"):
            assert (await node.hub.nobody.get(path)).body == world.upstream.files[path]
            await settle(node)
        assert (await node.hub.nobody.get(PATH, Range="bytes=5-9")).body == BODY[5:10]
        await settle(node)
        assert world.upstream.requests[PATH] == 1
        assert (list(node.hub.hub.mirror.index.all()), storage.damaged) == ([], 0)
        assert (await node("mirror", "add", "large")).code == 1
    assert (await node("mirror", "add", "large")).code == 0


async def test_a_client_does_not_wait_for_a_hanging_write(world, monkeypatch):
    hub, resumed = world.node.hub, asyncio.Event()
    keep = hub.hub.storage.keep

    async def hang(spooled):
        await resumed.wait()
        await keep(spooled)

    hub.timings.mirror_store_wait_s = 0.01
    monkeypatch.setattr(hub.hub.storage, "keep", hang)
    for _ in range(3):
        assert (await hub.nobody.get(PATH)).body == BODY
    resumed.set()
    await settle(world.node)
    row = hub.hub.mirror.index.get(PATH[1:])
    assert hub.hub.files.small_blobs.unstored.get(row.checksum) is None
    assert ((await hub.nobody.get(PATH)).body, world.upstream.requests[PATH]) == (BODY, 1)


async def test_the_bound_includes_the_files_of_running_responses(tmp_path):
    def hold(name):
        (path := tmp_path / "file").write_bytes(name * 10)
        file = OpenFile(Spooled(path, 10, name))
        path.unlink()
        return files.hold(file)

    files = UnstoredFiles(size_max=25)
    assert all(map(hold, (b"a", b"b", b"c")))
    assert files.get(b"a") is None
    sending = [files.get(b"b"), files.get(b"c")]
    assert not hold(b"d")
    assert await sending[0].read() == b"b" * 10
    sending.clear()
    assert hold(b"d")
