"""Authentication, encryption and framing on the cluster port."""

from __future__ import annotations

import asyncio
import gc
import socket
from collections.abc import AsyncIterator, Callable
from contextlib import suppress

import msgspec
import pytest
from hypothesis import given, strategies

from cluster import LinkRefused
from cluster.transport import handshake
from cluster.transport.handshake import (
    Address,
    Hello,
    InitiatorHandshake,
    Link,
    derive_key,
    respond_to_handshake,
)
from cluster.transport.streams import FRAME_BYTES_MAX, FrameReader, FrameWriter, StreamPeer, Streams

SECRET = b"a secret of the whole cluster"
ANY: Address = ("127.0.0.1", 0)


def hello(name: str, **more: object) -> Hello:
    fields = {"cluster": "c", "version": "1", "schema": 1, "address": ("127.0.0.1", 1)}
    return Hello(name=name, member=f"0/{name}", **{**fields, **more})  # type: ignore[arg-type]


def streams(name: str, secret: bytes = SECRET, **more: object) -> Streams:
    def refuses(peer: Hello) -> tuple[str, bool]:
        return ("", False) if peer.cluster == "c" else ("of another cluster", peer.name == "gone")

    return Streams(
        secret,
        hello=lambda: hello(name, **more),
        refuses=refuses,
        resolve=lambda member: None,
        on_raft=Link.close,
    )


async def echo(peer: StreamPeer, reader: FrameReader, writer: FrameWriter) -> None:
    while (frame := await reader.read()) is not None:
        await writer.write(peer.name.encode() + b":" + frame)


@pytest.fixture
async def served() -> AsyncIterator[Address]:
    one = streams("one")
    one.serve("echo", echo)
    one.serve("open echo", echo, open=True)
    yield await one.listen(ANY)
    await one.close()


async def test_frames_arrive_whole_and_in_order(served: Address) -> None:
    async with streams("two").open(served, "echo") as (reader, writer):
        for size in (0, 1, 1000, FRAME_BYTES_MAX - 4):
            await writer.write(b"x" * size)
            assert await reader.read() == b"two:" + b"x" * size


async def test_a_frame_too_large_is_not_sent(served: Address) -> None:
    async with streams("two").open(served, "echo") as (_, writer):
        with pytest.raises(ValueError, match="more than"):
            await writer.write(b"x" * (FRAME_BYTES_MAX + 1))


async def test_a_frame_too_large_is_not_read(served: Address) -> None:
    link = await streams("two").dial(served, "echo")
    await link.write(b"x" * (FRAME_BYTES_MAX + 1))
    with suppress(ConnectionResetError):
        assert await link.read() is None
    link.close()


async def test_a_wrong_secret_is_refused_with_a_reason(served: Address) -> None:
    with pytest.raises(LinkRefused, match="secret"):
        await streams("two", b"the secret of another cluster").dial(served, "echo")


async def test_a_peer_of_another_cluster_is_refused_with_a_reason(served: Address) -> None:
    with pytest.raises(LinkRefused, match="of another cluster"):
        await streams("two", cluster="d").dial(served, "echo")


async def test_the_refusal_of_a_removed_member_reports_its_removal(served: Address) -> None:
    with pytest.raises(LinkRefused) as refused:
        await streams("gone", cluster="d").dial(served, "echo")
    assert refused.value.removed


async def test_an_open_service_accepts_any_peer_with_the_secret(served: Address) -> None:
    async with streams("two", cluster="").open(served, "open echo") as (reader, writer):
        await writer.write(b"hi")
        assert await reader.read() == b"two:hi"


async def test_an_unknown_service_is_refused_by_name(served: Address) -> None:
    with pytest.raises(LinkRefused, match="has no service blobs"):
        await streams("two").dial(served, "blobs")


async def test_an_unsupported_protocol_version_is_refused(served: Address) -> None:
    with pytest.raises(LinkRefused):
        await streams("two", protocol=handshake.PROTOCOL + 1).dial(served, "echo")


async def test_both_ends_negotiate_the_highest_common_protocol(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(handshake, "PROTOCOL", 3)
    taken: asyncio.Queue[Link] = asyncio.Queue()
    answering = Streams(
        SECRET,
        hello=lambda: hello("one", speaks=3),
        refuses=lambda peer: ("", False),
        resolve=lambda member: None,
        on_raft=taken.put_nowait,
    )
    where = await answering.listen(ANY)
    for theirs in (1, 2):
        dialled = await streams("two", speaks=theirs).dial(where, "raft")
        link = await taken.get()
        assert (link.protocol, dialled.protocol) == (theirs, 3)
        link.close()
        dialled.close()
    await answering.close()


async def test_a_secret_too_short_is_refused() -> None:
    with pytest.raises(LinkRefused, match="shorter"):
        streams("two", b"short")


@pytest.mark.parametrize(
    "sent", [b"GET / HTTP/1.1\r\n\r\n" * 10, b"\x80\x04" * 100, b"HXL1" + b"\0" * 64, b""]
)
async def test_unauthenticated_input_is_never_parsed(
    served: Address, sent: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Refusing:
        def decode(self, frame: bytes) -> Hello:
            raise AssertionError("parsed")

    monkeypatch.setattr(handshake, "_hello", Refusing())
    loop = asyncio.get_running_loop()
    with socket.socket() as stranger:
        stranger.setblocking(False)
        await loop.sock_connect(stranger, served)
        await loop.sock_sendall(stranger, sent)
        stranger.shutdown(socket.SHUT_WR)
        with suppress(ConnectionResetError):
            assert await loop.sock_recv(stranger, 1) == b""


async def test_a_silent_connection_is_closed_after_the_handshake_timeout(
    served: Address, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(handshake, "HANDSHAKE_SECONDS", 0.05)
    loop = asyncio.get_running_loop()
    with socket.socket() as stranger:
        stranger.setblocking(False)
        await loop.sock_connect(stranger, served)
        assert await loop.sock_recv(stranger, 1) == b""


async def test_a_slow_reader_applies_backpressure_to_the_writer() -> None:
    reading = asyncio.Event()

    async def slow(peer: StreamPeer, reader: FrameReader, writer: FrameWriter) -> None:
        await reading.wait()
        while await reader.read() is not None:
            pass

    one = streams("one")
    one.serve("slow", slow)
    address = await one.listen(ANY)
    sent = 0

    async def write(writer: FrameWriter) -> None:
        nonlocal sent
        for _ in range(64):
            await writer.write(b"x" * FRAME_BYTES_MAX)
            sent += 1

    async with streams("two").open(address, "slow") as (_, writer):
        writing = asyncio.create_task(write(writer))
        await asyncio.sleep(0.1)
        assert sent < 64
        reading.set()
        await writing
    await one.close()


def pair() -> tuple[handshake.FrameCipher, handshake.FrameCipher]:
    dialing = InitiatorHandshake(derive_key(SECRET))
    back, answering = respond_to_handshake(derive_key(SECRET), dialing.first)
    return dialing.finish(back), answering


def test_replayed_reordered_and_reflected_frames_are_rejected() -> None:
    mine, theirs = pair()
    first, second = mine.seal(b"first")[4:], mine.seal(b"second")[4:]
    with pytest.raises(LinkRefused):
        theirs.open(second)
    assert theirs.open(first) == b"first"
    with pytest.raises(LinkRefused):
        theirs.open(first)
    with pytest.raises(LinkRefused):
        mine.open(second)


def test_a_frame_from_another_connection_is_rejected() -> None:
    (mine, _), (_, theirs) = pair(), pair()
    with pytest.raises(LinkRefused):
        theirs.open(mine.seal(b"frame")[4:])


@given(strategies.binary(max_size=200), strategies.integers(0), strategies.integers(1, 255))
def test_a_tampered_frame_is_rejected(content: bytes, at: int, change: int) -> None:
    mine, theirs = pair()
    sealed = bytearray(mine.seal(content)[4:])
    sealed[at % len(sealed)] ^= change
    with pytest.raises(LinkRefused):
        theirs.open(bytes(sealed))


@given(strategies.binary(max_size=100))
def test_an_unauthenticated_handshake_is_rejected(first: bytes) -> None:
    with pytest.raises(LinkRefused):
        respond_to_handshake(derive_key(SECRET), first)


@given(strategies.integers(0, 67), strategies.integers(1, 255))
def test_a_tampered_handshake_is_rejected(at: int, change: int) -> None:
    dialing = InitiatorHandshake(derive_key(SECRET))
    first = bytearray(dialing.first)
    first[at] ^= change
    with pytest.raises(LinkRefused):
        respond_to_handshake(derive_key(SECRET), bytes(first))


def test_an_all_zero_public_key_is_rejected() -> None:
    head = handshake.MAGIC + bytes(32)
    proof = handshake._proof(derive_key(SECRET), b"dial", head)
    with pytest.raises(LinkRefused):
        respond_to_handshake(derive_key(SECRET), head + proof)


@pytest.mark.parametrize("greet", [lambda: b"", lambda: b"\xc1", lambda: msgspec.msgpack.encode(7)])
async def test_a_malformed_hello_closes_the_connection(
    served: Address, greet: Callable[[], bytes]
) -> None:
    loop = asyncio.get_running_loop()
    with socket.socket() as raw:
        raw.setblocking(False)
        await loop.sock_connect(raw, served)
        dialing = InitiatorHandshake(derive_key(SECRET))
        await loop.sock_sendall(raw, dialing.first)
        received = await handshake._receive(raw, 64)
        assert received is not None
        link = Link(raw, dialing.finish(received), hello("two"))
        await link.write(greet())
        with suppress(ConnectionResetError):
            assert await link.read() is None


@pytest.mark.parametrize("turns", range(6))
async def test_a_connection_that_arrives_while_a_member_closes_is_closed(turns: int) -> None:
    one = streams("one")
    with socket.create_connection(await one.listen(ANY)) as late:
        late.settimeout(5)
        for _ in range(turns):
            await asyncio.sleep(0)
        await one.close()
        with suppress(ConnectionResetError):
            assert late.recv(1) == b""
    gc.collect()  # a socket that nobody closed is told of here, and fails the test
