"""The messages and frames of object transfers, which use the cluster port.

    Get(checksum)          response: the size (-1 if missing), then the chunks
    GetMany(checksums)     response: as for one Get per checksum
    Put(checksum, size)    response: `have`, or `send` and after the chunks `kept` or `full`

A Put carries a small object inline.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Sequence
from typing import TypeVar

import msgspec

from cluster.transport.streams import FrameReader, FrameWriter
from hexhub.errors import Malformed
from hexhub.formats.crypto.checksum import sha256
from hexhub.storage.disk.local import LocalBlob

T = TypeVar("T")

SERVICE = "objects"
PIECE = 512 * 1024
SIZE_MAX = 1 << 30
FRAME_TIMEOUT_S = 4.0
"""The timeout for sending or receiving one frame."""
READ_BATCH = 16
"""How many objects are read from the disk, or from a stream, before other tasks can run."""

HAVE, SEND, KEPT, FULL = b"have", b"send", b"kept", b"full"
MISMATCH = "the received object does not match its checksum"


class Get(msgspec.Struct, frozen=True, tag=True):
    """Requests an object. The class name is its wire tag."""

    checksum: bytes
    carried: dict[str, str] = {}
    """The request ID and trace context."""


class GetMany(msgspec.Struct, frozen=True, tag=True):
    """Requests several objects. The class name is its wire tag."""

    checksums: Sequence[bytes]


class Put(msgspec.Struct, frozen=True, tag=True):
    """Offers an object, inline in `data` if it is small. The class name is its wire tag."""

    checksum: bytes
    size: int
    carried: dict[str, str] = {}
    data: bytes = b""
    is_copy: bool = False
    """Whether no publish waits for the object."""
    is_prefetched: bool = False
    """Whether an operator requested the copy, so that it may use the space that caches leave."""


_request: msgspec.msgpack.Decoder[Get | GetMany | Put] = msgspec.msgpack.Decoder(
    Get | GetMany | Put
)
_size = msgspec.msgpack.Decoder(int)


def decode_request(frame: bytes) -> Get | GetMany | Put:
    return _decode(_request, frame)


async def send_chunks(blob: LocalBlob, writer: FrameWriter) -> None:
    async for chunk in blob.chunks(0, blob.size):
        for start in range(0, len(chunk), PIECE):
            await with_timeout(writer.write(chunk[start : start + PIECE]))


async def receive_size(reader: FrameReader) -> int | None:
    """Read the start of the response to a Get. Returns None if the member lacks the object."""
    frame = await with_timeout(reader.read())
    if frame is None:
        raise ConnectionResetError("the member closed the connection")
    size = _decode(_size, frame)
    if size > SIZE_MAX:
        raise Malformed(f"invalid object size ({size} bytes)")
    return None if size < 0 else size


async def receive_verified(reader: FrameReader, size: int, checksum: bytes) -> bytes:
    data = await receive_whole(reader, size)
    if await asyncio.to_thread(sha256, data) != checksum:
        raise Malformed(MISMATCH)
    return data


async def receive_whole(reader: FrameReader, size: int) -> bytes:
    return b"".join([piece async for piece in receive_chunks(reader, size)])


async def receive_chunks(reader: FrameReader, size: int) -> AsyncGenerator[bytes, None]:
    """Yield chunks that total `size` bytes. Raises Malformed for any other length."""
    while size > 0:
        piece = await with_timeout(reader.read())
        if not piece or len(piece) > size:
            raise Malformed("the received object does not have the declared size")
        size -= len(piece)
        yield piece


async def with_timeout(step: Awaitable[T]) -> T:
    async with asyncio.timeout(FRAME_TIMEOUT_S):
        return await step


def _decode(decoder: msgspec.msgpack.Decoder[T], frame: bytes | None) -> T:
    try:
        return decoder.decode(frame or b"")
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise Malformed(str(error)) from None


def error_text(error: BaseException) -> str:
    return str(error) or type(error).__name__
