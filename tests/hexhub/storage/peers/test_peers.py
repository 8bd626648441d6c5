"""Replicated objects: write quorums, fetches from peers, repair and garbage collection."""

from __future__ import annotations

import asyncio
import errno
import hashlib
import os
import time
from pathlib import Path

import pytest

from cluster import NoQuorum
from hexhub.errors import NotFound, StorageFull, Unavailable
from hexhub.storage.disk.local import Damaged
from hexhub.storage.peers import protocol
from tests.hexhub.storage.maintenance import unreadable
from tests.hexhub.storage.object_io import inaccessible
from tests.hexhub.storage.peer_nodes import storage_nodes

pytestmark = pytest.mark.extended

CONTENT = b"one object " * 200_000
"""More than one piece."""
NAME = hashlib.sha256(CONTENT).digest()


async def test_a_put_returns_once_a_quorum_holds_the_object(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 3) as nodes:
        await nodes[0].storage.put(nodes[0].spooled(CONTENT))
        assert sum(node.holds(NAME) for node in nodes) >= 2
        for node in nodes:
            assert await node.read(NAME) == CONTENT
        assert all(node.holds(NAME) for node in nodes)
        assert not any(list((node.folder / "spool").iterdir()) for node in nodes)


async def test_a_put_succeeds_while_a_minority_is_unavailable(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 3) as nodes:
        nodes[2].stop_responding()
        await nodes[0].storage.put(nodes[0].spooled(CONTENT))
        assert nodes[1].holds(NAME)


async def test_without_a_quorum_a_put_is_refused(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 3) as nodes:
        nodes[1].stop_responding()
        nodes[2].stop_responding()
        with pytest.raises(NoQuorum):
            await nodes[0].storage.put(nodes[0].spooled(CONTENT))


async def test_a_joining_member_does_not_count_toward_the_quorum(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 3) as nodes:
        nodes[1].role = nodes[2].role = "joining"
        for node in nodes[1:]:
            node.stop_responding()
        await nodes[0].storage.put(nodes[0].spooled(CONTENT))


async def test_a_stalled_member_does_not_count_toward_the_quorum(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(protocol, "FRAME_TIMEOUT_S", 0.2)
    async with storage_nodes(tmp_path, 3) as nodes:
        for node in nodes[1:]:
            node.streams.serve(protocol.SERVICE, lambda *_: asyncio.sleep(30))
        with pytest.raises(NoQuorum):
            await nodes[0].storage.put(nodes[0].spooled(CONTENT))


async def test_full_peer_disks_raise_storage_full(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with storage_nodes(tmp_path, 3) as nodes:

        def full(*_: object) -> None:
            raise OSError(errno.ENOSPC, "no room")

        for node in nodes[1:]:
            monkeypatch.setattr(node.local, "_put", full)
        with pytest.raises(StorageFull):
            await nodes[0].storage.put(nodes[0].spooled(CONTENT))


async def test_an_object_that_a_peer_has_is_renewed_without_a_transfer(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 2) as nodes:
        await nodes[0].storage.put(nodes[0].spooled(CONTENT))
        old = time.time() - 1000
        os.utime(nodes[1].path(NAME), (old, old))
        before = nodes[1].path(NAME).stat()
        await nodes[0].storage.put(nodes[0].spooled(CONTENT))
        after = nodes[1].path(NAME).stat()
        assert after.st_ino == before.st_ino
        assert after.st_mtime > before.st_mtime


async def test_concurrent_reads_fetch_a_missing_object_from_a_peer(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 3) as nodes:
        await nodes[0].storage.keep(nodes[0].spooled(CONTENT))
        assert not nodes[1].holds(NAME)
        read = await asyncio.gather(*(nodes[1].read(NAME) for _ in range(5)))
        assert read == [CONTENT] * 5
        assert nodes[1].holds(NAME)


async def test_an_object_that_no_peer_has_is_not_found(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 2) as nodes:
        with pytest.raises(NotFound):
            await nodes[0].storage.open(NAME)


async def test_a_timed_out_peer_fetch_raises_unavailable(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 2) as nodes:
        nodes[0].clock.timings.object_fetch_wait_s = 0.1
        nodes[1].streams.serve(protocol.SERVICE, lambda *_: asyncio.sleep(30))
        with pytest.raises(Unavailable, match="still being replicated"):
            await nodes[0].storage.open(NAME)


async def test_a_damaged_copy_is_repaired_from_a_peer(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 2) as nodes:
        await nodes[0].storage.put(nodes[0].spooled(CONTENT))
        nodes[1].path(NAME).write_bytes(b"x" + CONTENT[1:])
        nodes[1].local._verified.discard(NAME)
        assert await nodes[1].read(NAME) == CONTENT
        assert nodes[1].path(NAME).read_bytes() == CONTENT
        assert nodes[1].storage.damaged == 0


@pytest.mark.parametrize("is_writable", [True, False])
async def test_an_unreadable_copy_is_served_from_a_peer(tmp_path, monkeypatch, is_writable):
    def refuse(*_):
        raise PermissionError(errno.EACCES, "Permission denied")

    async with storage_nodes(tmp_path, 2) as (first, second):
        await first.storage.put(first.spooled(CONTENT))
        if not is_writable:
            monkeypatch.setattr(second.local, "_rename", refuse)
        with unreadable(second.path(NAME)):
            assert await second.read(NAME) == CONTENT
        damage = second.storage.damage
        assert (damage.unreadable_replaced, len(damage)) == (is_writable, not is_writable)
        assert second.path(NAME).read_bytes() == CONTENT


async def test_a_damaged_copy_is_never_passed_on(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 2) as nodes:
        await nodes[0].storage.put(nodes[0].spooled(CONTENT))
        for node in nodes:
            node.path(NAME).write_bytes(b"x" + CONTENT[1:])
            node.local._verified.discard(NAME)
        with pytest.raises(Damaged):
            await nodes[1].storage.open(NAME)
        assert nodes[1].storage.damaged == 1


async def test_a_peer_object_with_a_wrong_checksum_is_rejected(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 2) as nodes:
        await nodes[0].storage.put(nodes[0].spooled(CONTENT))
        nodes[0].path(NAME).write_bytes(b"x" + CONTENT[1:])  # verified before: it is sent
        nodes[1].path(NAME).unlink()
        with pytest.raises(NotFound):
            await nodes[1].storage.open(NAME)
        assert not nodes[1].holds(NAME)


async def test_a_closed_storage_stops_serving_peers(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 2) as nodes:
        await nodes[0].storage.put(nodes[0].spooled(CONTENT))
        async with nodes[0].streams.open("n2", protocol.SERVICE) as (reader, _):
            await nodes[1].read(NAME)
            await nodes[1].storage.close()
            assert await reader.read() is None
        nodes[0].path(NAME).unlink()
        with pytest.raises(NotFound):
            await nodes[0].storage.open(NAME)


async def test_a_sweep_waits_for_a_member_that_is_unavailable_or_behind(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 2) as nodes:
        await nodes[0].storage.put(nodes[0].spooled(CONTENT))
        nodes[0].applied = nodes[1].applied = 7

        async def swept(applied: int) -> int:
            return await nodes[0].storage.sweep([], older_than_s=-1, applied=applied)

        assert await swept(8) == 0
        nodes[1].reachable = False
        assert await swept(7) == 0
        nodes[1].reachable = True
        assert await swept(7) == 1
        assert not nodes[0].holds(NAME)


@pytest.mark.parametrize("frame", [b"", b"\xc1", b"\x01", b"\x93\xa3Get\x01\x02"])
async def test_a_malformed_peer_message_closes_the_stream(tmp_path: Path, frame: bytes) -> None:
    async with (
        storage_nodes(tmp_path, 2) as nodes,
        nodes[0].streams.open("n2", protocol.SERVICE) as (reader, writer),
    ):
        await writer.write(frame)
        assert await reader.read() is None


async def test_an_object_that_cannot_be_stored_here_is_not_missing(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 2) as nodes:
        await nodes[0].storage.keep(nodes[0].spooled(CONTENT))
        with inaccessible(nodes[1].folder / "spool"), pytest.raises(OSError, match="spool"):
            await nodes[1].read(NAME)
        assert await nodes[1].read(NAME) == CONTENT
