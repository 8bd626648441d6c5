"""Fetches missing and damaged objects from voters, singly or in batches, and verifies them."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path

import msgspec
import structlog

from cluster import ClusterError
from cluster.transport.streams import FrameReader, FrameWriter
from hexhub.clock import Clock
from hexhub.errors import Malformed, NotFound, StorageFull, StorageReadOnly, Unavailable
from hexhub.runtime.shielding import shield
from hexhub.runtime.single_flight import SingleFlight
from hexhub.runtime.telemetry import tracing
from hexhub.storage import Blob
from hexhub.storage.disk.disk_errors import is_disk_error, is_unreadable
from hexhub.storage.disk.local import Damaged, LocalStorage
from hexhub.storage.fetch_queue import FetchQueue
from hexhub.storage.peers import protocol
from hexhub.storage.peers.local_copies import LocalCopies
from hexhub.storage.peers.protocol import Get, GetMany, error_text, with_timeout
from hexhub.storage.peers.stream_pool import StreamPool
from hexhub.storage.spool import is_small

WRITE_BATCH_BYTES = 2 << 20
UNREADABLE_MAX = 16 << 20
"""A larger unreadable object is served only after its file is replaced."""
UNSTORED_MAX = 4 << 20
"""The largest object that is served from memory when the disk has no room for it."""


class NoRoomToFetch(Unavailable):
    """Only other members have an object, and this one has no space for it."""


class _UnstoredBlob:
    """An object that was fetched for a read while the disk had no room for it."""

    path: Path | None = None

    def __init__(self, data: bytes) -> None:
        self._data = data
        self.size = len(data)

    async def read(self) -> bytes:
        return self._data

    async def chunks(self, start: int, end: int) -> AsyncIterator[bytes]:
        for at in range(start, end, protocol.PIECE):
            yield self._data[at : min(at + protocol.PIECE, end)]


class Fetcher:
    def __init__(self, copies: LocalCopies, pool: StreamPool, clock: Clock) -> None:
        self._copies, self._local, self._members = copies, copies.local, copies.members
        self._log = structlog.get_logger()
        self._cache, self._spool = copies.cache, copies.spool
        self._pool, self._timings = pool, clock.timings
        self.running = SingleFlight[bytes | None]()

    async def open(self, checksum: bytes) -> Blob:
        """Open an object, first fetching it from a peer if it is missing or damaged here."""
        try:
            blob = await self._copies.open(checksum)
        except (NotFound, Damaged, OSError) as error:
            is_own_fault = isinstance(error, OSError) and not is_unreadable(error)
            if is_own_fault or not (self._members.other_voters() or self._members.is_replica):
                raise
            if self._cache is not None:
                self._cache.misses += 1
            return await self.open_fetched(checksum, error)
        if self._cache is not None:
            self._cache.hits += 1
        return blob

    async def open_fetched(self, checksum: bytes, error: Exception) -> Blob:
        """Fetch an object, and open it. Raises `error` if no peer has it."""
        try:
            async with asyncio.timeout(self._timings.object_fetch_wait_s):
                unstored = await shield(self._fetch_once(checksum))
        except NotFound:
            raise error from None
        except StorageFull:  # a load balancer retries a 503 on another node
            raise NoRoomToFetch("this node has no disk space to fetch this object") from None
        except TimeoutError:
            raise Unavailable("this object is still being replicated; try again") from None
        if unstored is not None:
            return _UnstoredBlob(unstored)
        if not isinstance(error, NotFound):
            self._log.warning("a damaged object was repaired", object=checksum.hex())
        return await self._copies.open(checksum)

    async def fetch(self, checksum: bytes) -> None:
        """Fetch an object from any peer. Raises NotFound if none has it, StorageFull."""
        if await shield(self._fetch_once(checksum)) is not None:
            if checksum in self._local.damage.unreadable:
                raise Damaged("the unreadable file cannot be replaced; check its directory")
            raise StorageFull("no disk space is left to store the object")

    def _fetch_once(self, checksum: bytes) -> asyncio.Task[bytes | None]:
        """Return the running fetch of this object, or start one."""
        return self.running.start(checksum, lambda: self._fetch(checksum))

    async def _fetch(self, checksum: bytes) -> bytes | None:
        """Fetch and store an object. Returns its content if the disk has no room for it."""
        is_needed = self._local.damage.is_corrupt(checksum) or checksum in self._copies.queue.wanted
        destination = self._local if is_needed else self._copies.destination
        if destination is self._local and await self._copy_from_cache(checksum):
            return None
        responded = False
        for name in self._members.sources():
            try:
                return await self._fetch_from(name, checksum, destination)
            except NotFound:
                responded = True
            except (OSError, TimeoutError, ClusterError, Malformed) as error:
                if isinstance(error, OSError) and is_disk_error(error):
                    raise  # this node's failure, which must not count as a lost object
                self._log.info("object not fetched", member=name, reason=error_text(error))
        if self._members.is_replica and not responded:
            raise Unavailable("this read replica does not have the object and cannot reach a voter")
        raise NotFound("no reachable node has this object")

    async def _copy_from_cache(self, checksum: bytes) -> bool:
        if self._cache is None:
            return False
        try:
            blob = await self._cache.open(checksum)
        except NotFound:
            return False
        try:
            async with self._copies.claim_copy(self._local, [checksum], blob.size):
                await self._spool.copy_verified(
                    blob, checksum, self._local.put, in_memory=True, is_claimed=True
                )
        except Damaged:
            return False
        return True

    async def _replace_unreadable(self, checksum: bytes, data: bytes) -> bytes | None:
        """Return the content if the file's directory is unusable too, so that it is still served."""
        try:
            chunks = _UnstoredBlob(data).chunks(0, len(data))
            await self._copies.store_received(checksum, len(data), chunks, self._local)
        except (OSError, StorageFull, StorageReadOnly):
            return data
        self._local.damage.unreadable_replaced += 1
        return None

    async def _fetch_from(
        self, name: str, checksum: bytes, destination: LocalStorage
    ) -> bytes | None:
        """Like `_fetch`, from one member. Raises NotFound if it lacks the object."""
        found = True

        async def download(reader: FrameReader, writer: FrameWriter) -> bytes | None:
            nonlocal found
            request = Get(checksum, tracing.context_headers())
            await with_timeout(writer.write(msgspec.msgpack.encode(request)))
            if (size := await protocol.receive_size(reader)) is None:
                found = False  # raising here would discard the stream
                return None
            claim = self._copies.claim_copy(destination, [checksum], size)
            async with AsyncExitStack() as stack:
                try:
                    await stack.enter_async_context(claim)
                except StorageFull:
                    if size > UNSTORED_MAX:
                        raise
                    return await protocol.receive_verified(reader, size, checksum)
                if checksum in self._local.damage.unreadable and size <= UNREADABLE_MAX:
                    data = await protocol.receive_verified(reader, size, checksum)
                    return await self._replace_unreadable(checksum, data)
                chunks = protocol.receive_chunks(reader, size)
                await self._copies.store_received(checksum, size, chunks, destination)
            self._local.damage.mark_present(checksum)
            return None

        unstored = await self._pool.run_exchange(
            name, download, retry_timeout=self._members.is_replica
        )
        if not found:
            raise NotFound
        return unstored

    async def fetch_batch(
        self, checksums: Sequence[bytes], queue: FetchQueue | None = None
    ) -> None:
        """Fetch wanted objects with one request per peer, and remove them from the queue.

        Use `fetch` for those that remain: it also reports why they fail. Raises StorageFull.
        """
        queue = queue or self._copies.queue
        async with self._copies.claim_copy(self._local, checksums, 0):
            remote = [each for each in checksums if self._cache is None or each not in self._cache]
        for name in self._members.sources():
            if not any(each in queue.wanted for each in remote):
                return
            try:
                await self._pool.run_exchange(
                    name, partial(self._download_batch, name, remote, queue)
                )
            except (OSError, TimeoutError, ClusterError, Malformed) as error:
                self._log.info("objects not fetched", member=name, reason=error_text(error))

    async def _download_batch(
        self,
        name: str,
        checksums: Sequence[bytes],
        queue: FetchQueue,
        reader: FrameReader,
        writer: FrameWriter,
    ) -> None:
        checksums = [each for each in checksums if each in queue.wanted]
        async with asyncio.timeout(protocol.FRAME_TIMEOUT_S):
            await writer.write(msgspec.msgpack.encode(GetMany(checksums)))
        small: dict[bytes, bytes] = {}
        buffered = 0
        for number, checksum in enumerate(checksums, start=1):
            if (size := await protocol.receive_size(reader)) is None:
                continue
            if not is_small(size):
                async with self._copies.claim_copy(self._local, [checksum], size):
                    pieces = protocol.receive_chunks(reader, size)
                    await self._copies.store_received(checksum, size, pieces, self._local)
                queue.discard(checksum)
                continue
            small[checksum] = await protocol.receive_whole(reader, size)
            buffered += size
            if buffered >= WRITE_BATCH_BYTES:
                await self._store_batch(small, queue)
                small, buffered = {}, 0
            elif number % protocol.READ_BATCH == 0:
                await asyncio.sleep(0)  # reading frames that have already arrived never yields
        await self._store_batch(small, queue)

    async def _store_batch(self, received: dict[bytes, bytes], queue: FetchQueue) -> None:
        """Store the objects that match their checksums. The others stay in the queue."""
        if not received:
            return
        hashed = await asyncio.to_thread(lambda: list(map(self._spool.small, received.values())))
        intact = [each for key, each in zip(received, hashed, strict=True) if each.checksum == key]
        size = sum(each.size for each in intact)
        async with self._copies.claim_copy(self._local, received, size):
            await self._local.put_many(intact)
        for each in intact:
            queue.discard(each.checksum)
