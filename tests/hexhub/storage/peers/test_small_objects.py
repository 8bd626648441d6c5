"""Small objects are sent inline between nodes, over reused streams."""

from __future__ import annotations

import asyncio
import hashlib
from pathlib import Path
from typing import Any

import msgspec
import pytest

from hexhub.errors import StorageFull
from hexhub.storage import Spooled
from hexhub.storage.peers import protocol, stream_pool
from tests.hexhub.storage.peer_nodes import StorageNode, storage_nodes


class StreamCounter:
    """Counts the streams that a node opens."""

    def __init__(self, node: StorageNode, monkeypatch: pytest.MonkeyPatch) -> None:
        self.count = 0
        real = node.streams.meet

        def meet(*args: Any) -> Any:
            self.count += 1
            return real(*args)

        monkeypatch.setattr(node.streams, "meet", meet)


def small(node: StorageNode, number: int) -> Spooled:
    content = f"object {number} ".encode() * 1000
    path = node.folder / "spool" / f"small{number}"
    return Spooled(path, len(content), hashlib.sha256(content).digest(), content)


async def test_consecutive_small_objects_reuse_one_stream(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with storage_nodes(tmp_path, 2) as nodes:
        opened = StreamCounter(nodes[0], monkeypatch)
        for number in range(5):
            spooled = small(nodes[0], number)
            await nodes[0].storage.put(spooled)
            assert all(node.holds(spooled.checksum) for node in nodes)
            assert await nodes[1].read(spooled.checksum) == spooled.data
        assert opened.count == 1
        assert not any(list((node.folder / "spool").iterdir()) for node in nodes)


async def test_a_stream_that_has_ended_meanwhile_is_replaced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with storage_nodes(tmp_path, 2) as nodes:
        opened = StreamCounter(nodes[0], monkeypatch)
        await nodes[0].storage.put(small(nodes[0], 1))
        for task in list(nodes[1].storage._server.tasks):
            task.cancel()
        await nodes[0].storage.put(small(nodes[0], 2))
        assert nodes[1].holds(small(nodes[0], 2).checksum)
        assert opened.count == 2


async def test_a_removed_member_cannot_use_an_existing_stream(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with (
        storage_nodes(tmp_path, 2) as nodes,
        nodes[1].streams.open("n1", protocol.SERVICE) as (reader, writer),
    ):
        asks = msgspec.msgpack.encode(protocol.Get(bytes(32)))
        await writer.write(asks)
        assert await reader.read() is not None
        left = [member for member in nodes[0].members() if member.name != "n2"]
        monkeypatch.setattr(nodes[0].storage._members, "current", lambda: left)
        await writer.write(asks)
        assert await reader.read() is None


async def test_an_older_member_receives_small_objects_through_a_separate_request(
    tmp_path: Path,
) -> None:
    got: list[bytes] = []

    async def older(_: object, reader: Any, writer: Any) -> None:
        while (frame := await reader.read()) is not None:
            request = msgspec.msgpack.decode(frame)
            await writer.write(protocol.SEND)
            piece = await reader.read()
            assert len(piece) == request["size"]
            got.append(piece)
            await writer.write(protocol.KEPT)

    async with storage_nodes(tmp_path, 2) as nodes:
        nodes[1].streams.serve(protocol.SERVICE, older)
        for number in range(2):
            await nodes[0].storage.put(small(nodes[0], number))
        assert got == [small(nodes[0], number).data for number in range(2)]


async def test_a_full_peer_disk_is_reported_and_the_stream_is_reused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with storage_nodes(tmp_path, 2) as nodes:
        opened = StreamCounter(nodes[0], monkeypatch)
        put = nodes[1].local.put

        async def full(spooled: Spooled) -> None:
            raise StorageFull("full")

        monkeypatch.setattr(nodes[1].local, "put", full)
        with pytest.raises(StorageFull):
            await nodes[0].storage.put(small(nodes[0], 1))
        monkeypatch.setattr(nodes[1].local, "put", put)
        await nodes[0].storage.put(small(nodes[0], 2))
        assert opened.count == 1


async def test_an_object_with_a_wrong_checksum_is_not_stored(tmp_path: Path) -> None:
    async with storage_nodes(tmp_path, 2) as nodes:
        async with nodes[0].streams.open("n2", protocol.SERVICE) as (reader, writer):
            invalid = protocol.Put(bytes(32), 4, data=b"oops")
            await writer.write(msgspec.msgpack.encode(invalid))
            assert await reader.read() is None
        assert not list((nodes[1].folder / "storage").glob("??/*"))


async def test_the_number_of_idle_streams_is_limited(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(stream_pool, "IDLE_MAX", 1)
    async with storage_nodes(tmp_path, 2) as nodes:
        puts = [nodes[0].storage.put(small(nodes[0], number)) for number in range(3)]
        await asyncio.gather(*puts)
        assert len(nodes[0].storage._pool._idle["n2"]) == 1
