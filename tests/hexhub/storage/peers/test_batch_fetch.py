"""Fetching objects in batches, verifying them, and stopping at the disk reserve."""

import os
from unittest.mock import patch

import pytest

from hexhub.errors import NotFound, StorageFull, Unavailable
from hexhub.formats.crypto.checksum import sha256
from hexhub.storage.backends import is_caching_paused
from hexhub.storage.disk import disk_reserve
from hexhub.storage.disk.group_commit import OBJECT_MAX
from hexhub.storage.disk.journal import Journal
from hexhub.storage.peers import fetching
from tests.hexhub.storage.peer_nodes import RESERVE, storage_nodes

SMALL = [os.urandom(1000) for _ in range(40)]
LARGE = os.urandom(OBJECT_MAX + 1)


@pytest.fixture
async def nodes(tmp_path):
    async with storage_nodes(tmp_path, 3) as nodes:
        yield nodes


async def store(node, contents):
    for content in contents:
        await node.local.put(node.spooled(content))


async def fetch_batch(node, contents):
    """Return the contents that remain wanted."""
    checksums = list(map(sha256, contents))
    node.storage.wanted.update(dict.fromkeys(checksums))
    await node.storage.fetch_batch(checksums)
    return [each for each in contents if sha256(each) in node.storage.wanted]


@pytest.fixture
def leave_free(nodes, monkeypatch):
    def leave_free(size):
        monkeypatch.setattr(disk_reserve, "free_bytes", lambda folder: size)
        nodes[0].clock.advance(disk_reserve.MEASUREMENT_S)

    return leave_free


async def test_a_batch_is_collected_from_all_peers(nodes, monkeypatch):
    monkeypatch.setattr(fetching, "WRITE_BATCH_BYTES", 7000)
    contents = [*SMALL[:20], LARGE, b"", *SMALL[20:]]
    await store(nodes[1], contents[::2])
    await store(nodes[2], contents[1::2])
    assert await fetch_batch(nodes[0], [b"lost", *contents]) == [b"lost"]
    assert [nodes[0].path(sha256(each)).read_bytes() for each in contents] == contents


async def test_a_batch_is_journaled_with_one_sync(nodes):
    await store(nodes[1], SMALL)
    with patch.object(Journal, "append", autospec=True, side_effect=Journal.append) as append:
        assert await fetch_batch(nodes[0], SMALL) == []
    assert [list(call.args[1].values()) for call in append.call_args_list] == [SMALL]


async def test_a_batch_whose_sync_failed_stays_wanted(nodes):
    await store(nodes[1], SMALL)
    with patch.object(Journal, "append", side_effect=OSError("I/O error")):
        assert await fetch_batch(nodes[0], SMALL) == SMALL
    assert await nodes[0].local.is_empty()


async def test_a_batch_is_stored_without_group_commit(nodes):
    await store(nodes[1], SMALL)
    nodes[0].local._group_commit.works = False
    assert await fetch_batch(nodes[0], SMALL) == []
    assert await nodes[0].local.missing(map(sha256, SMALL)) == []


@pytest.mark.extended
@pytest.mark.parametrize("content", [SMALL[0], LARGE], ids=["small", "large"])
@pytest.mark.parametrize("path", ["single", "batch", "unstored"])
async def test_an_object_with_a_wrong_checksum_is_rejected(
    nodes, monkeypatch, leave_free, content, path
):
    checksum, source = sha256(content), nodes[1]
    await store(source, [content])
    await source.read(checksum)  # the source now sends it without verifying it again
    source.path(checksum).write_bytes(bytes(len(content)))
    source.schema = 3
    if path == "batch":
        assert await fetch_batch(nodes[0], [content]) == [content]
    else:
        leave_free(0 if path == "unstored" else 1 << 40)
        with pytest.raises(NotFound):
            await nodes[0].storage.fetch(checksum)
    assert await nodes[0].local.is_empty()


async def test_a_corrupt_object_does_not_hold_up_its_batch(nodes):
    await store(nodes[1], SMALL)
    await nodes[1].read(sha256(SMALL[3]))
    nodes[1].path(sha256(SMALL[3])).write_bytes(bytes(1000))
    assert await fetch_batch(nodes[0], SMALL) == [SMALL[3]]
    assert nodes[1].storage.damaged == 1


@pytest.mark.parametrize("contents", [SMALL, [LARGE]], ids=["small", "large"])
async def test_a_batch_stops_above_the_disk_reserve(nodes, leave_free, contents):
    await store(nodes[1], contents)
    nodes[0].hosted.update(map(sha256, contents))
    leave_free(RESERVE + disk_reserve.HEADROOM + 1000)
    with pytest.raises(StorageFull):
        await fetch_batch(nodes[0], contents)
    assert await nodes[0].local.is_empty()
    leave_free(1 << 40)
    assert await fetch_batch(nodes[0], contents) == []


async def test_a_replica_at_its_disk_reserve_serves_without_caching(nodes, monkeypatch, leave_free):
    replica = nodes[0]
    replica.role = "replica"
    await store(nodes[1], [SMALL[0], LARGE])
    leave_free(RESERVE)
    monkeypatch.setattr(fetching, "UNSTORED_MAX", 1000)
    blob = await replica.storage.open(sha256(SMALL[0]))
    assert await blob.read() == SMALL[0]
    assert [chunk async for chunk in blob.chunks(10, 20)] == [SMALL[0][10:20]]
    with pytest.raises(Unavailable, match="no disk space"):
        await replica.read(sha256(LARGE))
    with pytest.raises(StorageFull):
        await replica.storage.fetch(sha256(SMALL[0]))
    assert await replica.cache.is_empty()


async def test_a_voter_at_its_disk_reserve_refuses_objects_from_peers(nodes, monkeypatch):
    monkeypatch.setattr(
        disk_reserve, "free_bytes", lambda folder: 1 << 40 if folder == nodes[0].folder else RESERVE
    )
    with pytest.raises(StorageFull):
        await nodes[0].storage.put(nodes[0].spooled(LARGE))
    assert [node.holds(sha256(LARGE)) for node in nodes] == [True, False, False]


async def test_concurrent_claims_share_the_free_space(tmp_path, leave_free):
    leave_free(150)
    reserve = disk_reserve.DiskReserve(tmp_path, 50)
    async with reserve.claim(60):
        with pytest.raises(StorageFull):
            await reserve.claim(60).__aenter__()


async def test_caching_pauses_while_there_is_room_for_publishing(nodes, leave_free):
    node, storage = nodes[0], nodes[0].storage
    leave_free(RESERVE + 2 * disk_reserve.HEADROOM)
    assert await is_caching_paused(storage)
    with pytest.raises(StorageFull, match="caching is paused"):
        await storage.keep(node.spooled(LARGE))
    with pytest.raises(StorageFull, match="caching is paused"):
        await storage.keep_many([node.spooled(SMALL[0])])
    await storage.put(node.spooled(SMALL[1]))
    leave_free(1 << 40)
    assert not await is_caching_paused(storage)
    await storage.keep(node.spooled(LARGE))
    assert node.holds(sha256(LARGE))


async def test_a_file_that_is_prefetched_during_a_pause_reaches_every_voter(nodes, leave_free):
    leave_free(RESERVE + 2 * disk_reserve.HEADROOM)
    with disk_reserve.caching_on_request():
        await nodes[0].storage.keep(nodes[0].spooled(LARGE))
    assert all(node.holds(sha256(LARGE)) for node in nodes)


async def test_a_large_prefetched_file_reaches_each_voter_that_retains_its_headroom(
    nodes, monkeypatch
):
    data, little = bytes(fetching.UNSTORED_MAX + 1), RESERVE + disk_reserve.HEADROOM
    free = {nodes[0].folder: 1 << 40, nodes[1].folder: little + 2 * len(data)}
    monkeypatch.setattr(disk_reserve, "free_bytes", lambda folder: free.get(folder, little))
    with disk_reserve.caching_on_request():
        await nodes[0].storage.keep(nodes[0].spooled(data))
    assert [node.holds(sha256(data)) for node in nodes] == [True, True, False]


async def test_a_prefetch_copies_a_file_that_backfill_has_no_room_for(nodes, leave_free):
    await nodes[0].storage.keep(nodes[0].spooled(LARGE))
    leave_free(RESERVE + 2 * disk_reserve.HEADROOM)
    with pytest.raises(StorageFull):
        await nodes[1].storage.fetch(sha256(LARGE))
    with disk_reserve.caching_on_request():
        await nodes[1].storage.open(sha256(LARGE))
    assert nodes[1].holds(sha256(LARGE))


async def test_a_nearly_full_voter_refuses_the_cached_file_of_a_replica(nodes, monkeypatch):
    replica, little = nodes[0], RESERVE + 2 * disk_reserve.HEADROOM
    replica.role = "replica"
    monkeypatch.setattr(
        disk_reserve, "free_bytes", lambda folder: 1 << 40 if folder == replica.folder else little
    )
    await replica.storage.keep(replica.spooled(LARGE))
    assert not any(node.holds(sha256(LARGE)) for node in nodes)
    await replica.storage.put(replica.spooled(LARGE))
    assert all(node.holds(sha256(LARGE)) for node in nodes[1:])
