"""Serves the other members' requests for objects, and stores the objects that they offer."""

from __future__ import annotations

import asyncio
from contextlib import AbstractAsyncContextManager

import msgspec
import structlog

from cluster.transport.handshake import Hello
from cluster.transport.streams import FrameReader, FrameWriter
from hexhub.errors import HubError, Malformed, NotFound, StorageFull
from hexhub.runtime.telemetry import tracing
from hexhub.storage.disk.disk_reserve import Purpose
from hexhub.storage.disk.local import Damaged
from hexhub.storage.peers import protocol
from hexhub.storage.peers.local_copies import LocalCopies
from hexhub.storage.peers.protocol import Get, GetMany, Put, error_text, with_timeout


class Server:
    def __init__(self, copies: LocalCopies) -> None:
        self._copies, self._local, self._members = copies, copies.local, copies.members
        self._log = structlog.get_logger()
        self.tasks: set[asyncio.Task[object]] = set()
        self.is_closed = False

    async def serve(self, peer: Hello, reader: FrameReader, writer: FrameWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self.tasks.add(task)
        try:
            is_first = True
            while not self.is_closed and (frame := await reader.read()) is not None:
                if not is_first and not self._is_member(peer.name):
                    return  # the peer was removed after the handshake
                is_first = False
                request = protocol.decode_request(frame)
                if isinstance(request, GetMany):
                    await self._serve_get_many(request, writer)
                    continue
                with tracing.continue_trace(request.carried, "object for a peer"):
                    self._log_transfer(peer.name, request)
                    if isinstance(request, Get):
                        await self._serve_get(request.checksum, writer)
                    else:
                        await self._serve_put(request, reader, writer)
        except HubError as error:
            self._log.warning("peer request failed", peer=peer.name, reason=error_text(error))
        finally:
            self.tasks.discard(task)

    def _log_transfer(self, peer: str, request: Get | Put) -> None:
        """Log a transfer made for a client request, so that its ID appears on both nodes."""
        if tracing.request_id():
            event = "peer requested object" if isinstance(request, Get) else "peer offered object"
            self._log.info(event, peer=peer, object=request.checksum.hex())

    def _is_member(self, name: str) -> bool:
        return any(member.name == name for member in self._members.current())

    async def _serve_get_many(self, request: GetMany, writer: FrameWriter) -> None:
        for start in range(0, len(request.checksums), protocol.READ_BATCH):
            checksums = request.checksums[start : start + protocol.READ_BATCH]
            contents = await self._local.read_small(checksums)
            for checksum, data in zip(checksums, contents, strict=True):
                if not data:
                    await self._serve_get(checksum, writer)
                    continue
                async with asyncio.timeout(protocol.FRAME_TIMEOUT_S):
                    await writer.write(msgspec.msgpack.encode(len(data)))
                    await writer.write(data)

    async def _serve_get(self, checksum: bytes, writer: FrameWriter) -> None:
        try:
            blob = await self._copies.open(checksum)
        except (NotFound, Damaged):
            await with_timeout(writer.write(msgspec.msgpack.encode(-1)))
            return
        await with_timeout(writer.write(msgspec.msgpack.encode(blob.size)))
        await protocol.send_chunks(blob, writer)

    async def _serve_put(self, offer: Put, reader: FrameReader, writer: FrameWriter) -> None:
        if not 0 <= offer.size <= protocol.SIZE_MAX or len(offer.checksum) != 32:
            raise Malformed(f"invalid checksum or object size ({offer.size} bytes)")
        if offer.data:
            await self._serve_inline_put(offer, writer)
            return
        if await self._local.renew(offer.checksum, offer.size):
            await with_timeout(writer.write(protocol.HAVE))
            return
        await with_timeout(writer.write(protocol.SEND))
        pieces = protocol.receive_chunks(reader, offer.size)
        try:
            async with self._claim_offer(offer):
                await self._copies.store_received(offer.checksum, offer.size, pieces, self._local)
        except StorageFull:
            async for _ in pieces:  # the sender reads the response only after its last chunk
                pass
            await with_timeout(writer.write(protocol.FULL))
            return
        self._copies.queue.discard(offer.checksum)
        await with_timeout(writer.write(protocol.KEPT))

    async def _serve_inline_put(self, offer: Put, writer: FrameWriter) -> None:
        """Store an object that was sent inline."""
        try:
            async with self._copies.spool.wrap(offer.data) as spooled:
                if spooled.checksum != offer.checksum or spooled.size != offer.size:
                    raise Malformed(protocol.MISMATCH)
                async with self._claim_offer(offer):
                    await self._local.put(spooled)
        except StorageFull:
            await with_timeout(writer.write(protocol.FULL))
            return
        self._copies.queue.discard(offer.checksum)
        await with_timeout(writer.write(protocol.KEPT))

    def _claim_offer(self, offer: Put) -> AbstractAsyncContextManager[None]:
        if offer.is_prefetched:
            return self._local.reserve.claim(offer.size, Purpose.COPY)
        if offer.is_copy:
            return self._copies.claim_copy(self._local, [offer.checksum], offer.size)
        return self._local.reserve.claim(offer.size, Purpose.PUBLISH)
