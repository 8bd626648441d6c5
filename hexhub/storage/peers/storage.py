"""Replicated local storage. A quorum stores an object before any row references it.

The remaining members fetch it later. Transfers use the cluster port and are verified by SHA-256:

    Get(checksum)          response: the size (-1 if missing), then the chunks
    GetMany(checksums)     response: as for one Get per checksum
    Put(checksum, size)    response: `have`, or `send` and after the chunks `kept` or `full`

A Put carries a small object inline. Older members ignore that field and respond with `send`.
They do not know GetMany either, and receive pipelined Gets instead.

Only voters count toward a quorum, and all requests go to voters: nothing waits for a read replica.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, suppress
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, TypeAlias, TypeVar

import msgspec
import structlog

from cluster import ClusterError, Member, NoQuorum
from hexhub.clock import Clock
from hexhub.errors import HubError, Malformed, NotFound, StorageFull, StorageReadOnly, Unavailable
from hexhub.formats.crypto.checksum import sha256
from hexhub.runtime.shielding import shield
from hexhub.runtime.single_flight import SingleFlight
from hexhub.runtime.task_runner import for_each
from hexhub.storage import Blob, Spooled
from hexhub.storage.caches.replica_cache import ReplicaCache, bulk_reads
from hexhub.storage.disk.disk_errors import is_disk_error, is_unreadable
from hexhub.storage.disk.disk_reserve import Purpose, cache_purpose
from hexhub.storage.disk.group_commit import OBJECT_MAX
from hexhub.storage.disk.local import Damaged, LocalBlob, LocalStorage
from hexhub.storage.fetch_queue import FetchQueue
from hexhub.storage.peers.inventory import Inventory
from hexhub.storage.peers.reachability import Reachability
from hexhub.storage.peers.stream_pool import StreamPool
from hexhub.storage.spool import Spool
from hexhub.telemetry import tracing

if TYPE_CHECKING:
    from cluster.transport.handshake import Hello
    from cluster.transport.streams import FrameReader, FrameWriter, Streams

T = TypeVar("T")

SERVICE = "objects"
PIECE = 512 * 1024
SIZE_MAX = 1 << 30
FRAME_TIMEOUT_S = 4.0
"""The timeout for sending or receiving one frame."""
GET_MANY_SCHEMA = 4
"""The schema of the first release that serves GetMany."""
READ_BATCH = 16
"""How many objects are read from the disk, or from a stream, before other tasks can run."""
WRITE_BATCH_BYTES = 2 << 20
UNREADABLE_MAX = 16 << 20
"""A larger unreadable object is served only after its file is replaced."""
UNSTORED_MAX = 4 << 20
"""The largest object that is served from memory when the disk has no room for it."""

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
    """Whether no publish waits for it. Members before 0.8.0 ignore this."""
    is_prefetched: bool = False
    """Whether an operator requested the copy, so that it may use the space that caches leave."""


_request: msgspec.msgpack.Decoder[Get | GetMany | Put] = msgspec.msgpack.Decoder(
    Get | GetMany | Put
)
_size = msgspec.msgpack.Decoder(int)


Members: TypeAlias = Callable[[], Sequence[Member]]
"""The members as this node sees them, itself included."""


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
        for at in range(start, end, PIECE):
            yield self._data[at : min(at + PIECE, end)]


class PeerStorage:
    """Local storage that replicates writes to peers and fetches missing objects from them.

    While this node is a read replica, it stores new objects in `cache`, unless `hold_all` is set.
    `hosted` returns the objects that may use the space that caches must leave.
    """

    def __init__(
        self,
        local: LocalStorage,
        spool: Spool,
        streams: Streams,
        me: str,
        members: Members,
        *,
        cache: ReplicaCache | None = None,
        hold_all: bool = False,
        is_cut_off: Callable[[], bool] = lambda: False,
        hosted: Callable[[], Awaitable[set[bytes]]],
        clock: Clock,
    ) -> None:
        self.hosted = hosted
        self._timings = clock.timings
        self._is_cut_off = is_cut_off
        self.cache = cache
        self._hold_all = hold_all
        self._local = local
        self.damage = local.damage
        self._spool = spool
        self._streams = streams
        self._me = me
        self._members = members
        self._fetching = SingleFlight[bytes | None]()
        self._sending: set[asyncio.Task[bool]] = set()
        self._serving: set[asyncio.Task[object]] = set()
        self._closed = False
        self.queue = FetchQueue()
        self.wanted = self.queue.wanted
        self._log = structlog.get_logger()
        self._pool = StreamPool(streams, SERVICE)
        self.inventory = Inventory(streams, me, local, self.wanted, cache, clock)
        self.reachability = Reachability(streams, me, members, self._pool, clock)
        streams.serve(SERVICE, self._serve)

    @property
    def _is_replica(self) -> bool:
        return any(member.replica for member in self._members() if member.name == self._me)

    @property
    def on_demand(self) -> bool:
        """Whether this node only caches objects, so that a missing one is not damage."""
        return self.cache is not None and not self._hold_all and self._is_replica

    @property
    def _destination(self) -> LocalStorage:
        return self.cache if self.cache is not None and self.on_demand else self._local

    @property
    def local(self) -> LocalStorage:
        """This node's own disk storage, without replication."""
        return self._local

    @property
    def damaged(self) -> int:
        """The number of damaged objects that have not been repaired."""
        return self._local.damaged

    @property
    def repaired(self) -> int:
        """The number of objects repaired since this node started."""
        return self._local.repaired

    @property
    def behind(self) -> int:
        """The number of referenced objects that this node has not yet replicated; see FetchQueue."""
        return len(self.wanted) if self.on_demand else self.queue.behind

    # writing

    async def put(self, spooled: Spooled) -> None:
        """Store an object on a majority of voters, and on this node.

        Without a majority, raises StorageFull if a member's disk was full, and NoQuorum otherwise.
        """
        destination = self._destination
        if spooled.data is None:
            await self._put_here(destination, spooled)
        voters = self._voters()
        others = [name for name in voters if name != self._me]
        needed = len(voters) // 2 + 1 - (self._me in voters and destination is self._local)
        sends = {asyncio.create_task(self._send(name, spooled)) for name in others}
        self._sending |= sends
        for send in sends:
            send.add_done_callback(self._sending.discard)
        if spooled.data is not None:  # a small one is written here while it is sent
            await self._put_here(destination, spooled)
        full: StorageFull | None = None
        # Transfers to slower members continue in the background.
        while needed > 0 and sends:
            done, sends = await asyncio.wait(sends, return_when=asyncio.FIRST_COMPLETED)
            for send in done:
                try:
                    needed -= send.result()
                except StorageFull as error:
                    full = error
        if needed > 0 and full is not None:
            raise full
        if needed > 0:
            raise NoQuorum("too few members could store the object; nothing was changed")

    async def keep(self, spooled: Spooled) -> None:
        """Store an object locally. Peers fetch it later through backfill.

        Voters do not fetch from a replica, so a replica also sends the object to one of them. So
        does a voter that is about to be removed.
        """
        await self._destination.keep(spooled)
        if cache_purpose() is Purpose.COPY and (
            spooled.size > UNSTORED_MAX or await self._local.reserve.is_caching_paused()
        ):
            await self._send_to_voters(spooled)
        else:
            await self._hand_over([spooled])

    async def _send_to_voters(self, spooled: Spooled) -> None:
        """Offer a prefetched object, which a nearly full voter would not copy on its own."""

        async def send(name: str) -> None:
            with suppress(StorageFull):  # that member reports its full disk
                await self._send(name, spooled, is_copy=True)

        await for_each(self._others(), send)

    async def keep_many(self, objects: Sequence[Spooled]) -> None:
        """Like `keep`, for small objects, with one sync if possible."""
        await self._destination.keep_many(objects)
        await self._hand_over(objects)

    async def _hand_over(self, objects: Sequence[Spooled]) -> None:
        if (self._is_replica or self.inventory.is_departing) and (voters := self._others()):

            async def send(spooled: Spooled) -> None:
                with suppress(StorageFull):  # `supply_voters` sends it later
                    await self._send(random.choice(voters), spooled, is_copy=True)

            await for_each(objects, send)

    async def _put_here(self, destination: LocalStorage, spooled: Spooled) -> None:
        async with destination.reserve.claim_spooled([spooled], Purpose.PUBLISH):
            await destination.put(spooled)

    @asynccontextmanager
    async def _claim_copy(
        self, destination: LocalStorage, checksums: Iterable[bytes], size: int
    ) -> AsyncIterator[None]:
        """Set space aside for copies. Their kind is looked up only on a nearly full disk."""
        async with AsyncExitStack() as stack:
            try:
                await stack.enter_async_context(
                    destination.reserve.claim(size, Purpose.CACHED_COPY)
                )
            except StorageFull:
                # A replica's cache evicts such an object soon after the read.
                if (
                    destination is self._local
                    and cache_purpose() is Purpose.CACHE
                    and not (await self.hosted()).issuperset(checksums)
                ):
                    raise
                await stack.enter_async_context(destination.reserve.claim(size, Purpose.COPY))
            yield

    def _claim_offer(self, offer: Put) -> AbstractAsyncContextManager[None]:
        if offer.is_prefetched:
            return self._local.reserve.claim(offer.size, Purpose.COPY)
        if offer.is_copy:
            return self._claim_copy(self._local, [offer.checksum], offer.size)
        return self._local.reserve.claim(offer.size, Purpose.PUBLISH)

    async def supply_voters(self) -> None:
        """On a replica, send each voter the objects that it needs. Raises StorageFull."""
        if not self._is_replica:
            return
        wanted = await self.inventory.wanted_by(self._others())
        if not any(wanted.values()):
            return
        # Voters copy all other objects from each other.
        lost = await self.missing_on_voters(set[bytes]().union(*wanted.values()))
        hosted = await self.hosted() if lost else set()  # first: a voter may refuse the others
        for name, checksums in wanted.items():
            for checksum in sorted(checksums & lost, key=lambda each: each not in hosted):
                with suppress(NotFound, Damaged), bulk_reads():
                    blob = await self._open_here(checksum)
                    assert blob.path is not None
                    if not await self._send(
                        name, Spooled(blob.path, blob.size, checksum), is_copy=True
                    ):
                        break

    async def _send(self, name: str, spooled: Spooled, *, is_copy: bool = False) -> bool:
        """Send an object. Returns whether the member stored it durably. Raises StorageFull."""

        async def offered(reader: FrameReader, writer: FrameWriter) -> bytes:
            data, carried = spooled.data or b"", tracing.context_headers()
            is_prefetched = is_copy and cache_purpose() is Purpose.COPY
            offer = Put(spooled.checksum, spooled.size, carried, data, is_copy, is_prefetched)
            await _with_timeout(writer.write(msgspec.msgpack.encode(offer)))
            answer = await _with_timeout(reader.read())
            if answer == SEND:
                if spooled.data is None:
                    await _send_chunks(await self._open_here(spooled.checksum), writer)
                elif data:  # an empty object has no chunks
                    await _with_timeout(writer.write(data))
                answer = await _with_timeout(reader.read())
            if answer not in (HAVE, KEPT, FULL):
                raise ConnectionResetError("the member closed the connection")
            return answer

        try:
            answer = await self._pool.run_exchange(name, offered)
        except (OSError, TimeoutError, ClusterError, NotFound, Damaged) as error:
            self._log.info("object not sent", member=name, reason=_error_text(error))
            return False
        if answer == FULL:
            raise StorageFull(f"{name} has no space left to store the object")
        return True

    # reading

    async def open(self, checksum: bytes) -> Blob:
        """Open an object, first fetching it from a peer if it is missing or damaged here."""
        try:
            blob = await self._open_here(checksum)
        except (NotFound, Damaged, OSError) as error:
            is_own_fault = isinstance(error, OSError) and not is_unreadable(error)
            if is_own_fault or not (self._others() or self._is_replica):
                raise
            if self.cache is not None:
                self.cache.misses += 1
            if (unstored := await self._fetch_for_read(checksum, error)) is not None:
                return _UnstoredBlob(unstored)
            if not isinstance(error, NotFound):
                self._log.warning("a damaged object was repaired", object=checksum.hex())
            return await self._open_here(checksum)
        if self.cache is not None:
            self.cache.hits += 1
        return blob

    async def _open_here(self, checksum: bytes) -> LocalBlob:
        if self.cache is not None and checksum in self.cache:
            with suppress(NotFound):
                return await self.cache.open(checksum)
        return await self._local.open(checksum)

    async def _fetch_for_read(self, checksum: bytes, error: Exception) -> bytes | None:
        try:
            async with asyncio.timeout(self._timings.object_fetch_wait_s):
                return await shield(self._fetch_once(checksum))
        except NotFound:
            raise error from None
        except StorageFull:  # a load balancer retries a 503 on another node
            raise NoRoomToFetch("this node has no disk space to fetch this object") from None
        except TimeoutError:
            raise Unavailable("this object is still being replicated; try again") from None

    async def fetch(self, checksum: bytes) -> None:
        """Fetch an object from any peer. Raises NotFound if none has it, StorageFull."""
        if await shield(self._fetch_once(checksum)) is not None:
            if checksum in self.damage.unreadable:
                raise Damaged("the unreadable file cannot be replaced; check its directory")
            raise StorageFull("no disk space is left to store the object")

    def _fetch_once(self, checksum: bytes) -> asyncio.Task[bytes | None]:
        """Return the running fetch of this object, or start one."""
        return self._fetching.start(checksum, lambda: self._fetch(checksum))

    async def _fetch(self, checksum: bytes) -> bytes | None:
        """Fetch and store an object. Returns its content if the disk has no room for it."""
        replaces = self.damage.is_corrupt(checksum)
        destination = self._local if replaces or checksum in self.wanted else self._destination
        if destination is self._local and await self._copy_from_cache(checksum):
            return None
        responded = False
        for name in self._sources():
            try:
                return await self._fetch_from(name, checksum, destination)
            except NotFound:
                responded = True
            except (OSError, TimeoutError, ClusterError, Malformed) as error:
                if isinstance(error, OSError) and is_disk_error(error):
                    raise  # this node's failure, which must not count as a lost object
                self._log.info("object not fetched", member=name, reason=_error_text(error))
        if self._is_replica and not responded:
            raise Unavailable("this read replica does not have the object and cannot reach a voter")
        raise NotFound("no reachable node has this object")

    async def _copy_from_cache(self, checksum: bytes) -> bool:
        if self.cache is None:
            return False
        try:
            blob = await self.cache.open(checksum)
        except NotFound:
            return False
        try:
            async with self._claim_copy(self._local, [checksum], blob.size):
                await self._spool.copy_verified(
                    blob, checksum, self._local.put, in_memory=OBJECT_MAX
                )
        except Damaged:
            return False
        return True

    async def _replace_unreadable(self, checksum: bytes, data: bytes) -> bytes | None:
        """Return the content if the file's directory is unusable too, so that it is still served."""
        try:
            chunks = _UnstoredBlob(data).chunks(0, len(data))
            await self._store_received(checksum, len(data), chunks, self._local)
        except (OSError, StorageFull, StorageReadOnly):
            return data
        self.damage.unreadable_replaced += 1
        return None

    async def _fetch_from(
        self, name: str, checksum: bytes, destination: LocalStorage
    ) -> bytes | None:
        """Like `_fetch`, from one member. Raises NotFound if it lacks the object."""
        found = True

        async def download(reader: FrameReader, writer: FrameWriter) -> bytes | None:
            nonlocal found
            request = Get(checksum, tracing.context_headers())
            await _with_timeout(writer.write(msgspec.msgpack.encode(request)))
            if (size := await _receive_size(reader)) is None:
                found = False  # raising here would discard the stream
                return None
            async with AsyncExitStack() as stack:
                try:
                    await stack.enter_async_context(self._claim_copy(destination, [checksum], size))
                except StorageFull:
                    if size > UNSTORED_MAX:
                        raise
                    return await _receive_verified(reader, size, checksum)
                if checksum in self.damage.unreadable and size <= UNREADABLE_MAX:
                    data = await _receive_verified(reader, size, checksum)
                    return await self._replace_unreadable(checksum, data)
                await self._store_received(
                    checksum, size, _receive_chunks(reader, size), destination
                )
            self.damage.mark_present(checksum)
            return None

        unstored = await self._pool.run_exchange(name, download, retry_timeout=self._is_replica)
        if not found:
            raise NotFound
        return unstored

    async def _store_received(
        self, checksum: bytes, size: int, pieces: AsyncIterator[bytes], destination: LocalStorage
    ) -> None:
        """Store an object from a peer. Raises Malformed unless it matches its checksum."""
        async with self._spool.take(pieces, size, in_memory=OBJECT_MAX) as spooled:
            if spooled.checksum != checksum:
                raise Malformed(MISMATCH)
            await destination.put(spooled)

    # fetching in batches

    async def fetch_batch(
        self, checksums: Sequence[bytes], queue: FetchQueue | None = None
    ) -> None:
        """Fetch wanted objects with one request per peer, and remove them from the queue.

        Use `fetch` for those that remain: it also reports why they fail. Raises StorageFull.
        """
        queue = queue or self.queue
        async with self._claim_copy(self._local, checksums, 0):
            remote = [each for each in checksums if self.cache is None or each not in self.cache]
        for name in self._sources():
            if not any(each in queue.wanted for each in remote):
                return
            try:
                await self._pool.run_exchange(
                    name, partial(self._download_batch, name, remote, queue)
                )
            except (OSError, TimeoutError, ClusterError, Malformed) as error:
                self._log.info("objects not fetched", member=name, reason=_error_text(error))

    async def _download_batch(
        self,
        name: str,
        checksums: Sequence[bytes],
        queue: FetchQueue,
        reader: FrameReader,
        writer: FrameWriter,
    ) -> None:
        checksums = [each for each in checksums if each in queue.wanted]
        batches = any(m.name == name and m.schema >= GET_MANY_SCHEMA for m in self._members())
        requests = [GetMany(checksums)] if batches else [Get(each) for each in checksums]
        async with asyncio.timeout(FRAME_TIMEOUT_S):
            for request in requests:
                await writer.write(msgspec.msgpack.encode(request))
        small: dict[bytes, bytes] = {}
        buffered = 0
        for number, checksum in enumerate(checksums, start=1):
            if (size := await _receive_size(reader)) is None:
                continue
            if size > OBJECT_MAX:
                async with self._claim_copy(self._local, [checksum], size):
                    pieces = _receive_chunks(reader, size)
                    await self._store_received(checksum, size, pieces, self._local)
                queue.discard(checksum)
                continue
            small[checksum] = await _receive_whole(reader, size)
            buffered += size
            if buffered >= WRITE_BATCH_BYTES:
                await self._store_batch(small, queue)
                small, buffered = {}, 0
            elif number % READ_BATCH == 0:
                await asyncio.sleep(0)  # reading frames that have already arrived never yields
        await self._store_batch(small, queue)

    async def _store_batch(self, received: dict[bytes, bytes], queue: FetchQueue) -> None:
        """Store the objects that match their checksums. The others stay in the queue."""
        if not received:
            return
        hashed = await asyncio.to_thread(lambda: list(map(self._spool.small, received.values())))
        intact = [each for key, each in zip(received, hashed, strict=True) if each.checksum == key]
        async with self._claim_copy(self._local, received, sum(each.size for each in intact)):
            await self._local.put_many(intact)
        for each in intact:
            queue.discard(each.checksum)

    async def missing_on_voters(self, checksums: Iterable[bytes]) -> set[bytes]:
        """Return the objects that no reachable voter stores. Raises Unavailable."""
        return await self.inventory.scarce_on(self._voters(), checksums, 1)

    async def missing_on_quorum(self, checksums: Iterable[bytes]) -> set[bytes]:
        """Return the objects that too few voters store. Raises Unavailable."""
        return await self.inventory.scarce_on(
            self._others(), checksums, len(self._voters()) // 2 + 1
        )

    async def missing(self, checksums: Iterable[bytes]) -> list[bytes]:
        """Return the checksums that are not stored locally."""
        return await self._local.missing(checksums)

    missing_locally = missing

    def stored_recently(self, checksum: bytes) -> bool:
        """Whether the object is known to be on this node's disk. Does no I/O."""
        return self._local.stored_recently(checksum)

    def names(self) -> AsyncIterator[tuple[bytes, int, datetime]]:
        """List this node's objects."""
        return self._local.names()

    async def redirect(self, checksum: bytes) -> str | None:
        """Return None: objects on a local disk have no presigned URL."""
        return None

    # garbage collection

    async def sweep(self, keep: Iterable[bytes], *, older_than_s: float, applied: int = 0) -> int:
        """Collect garbage, unless a voter is unreachable or has not applied index `applied`."""
        voters = [member for member in self._members() if not member.replica]
        if any(not member.reachable or member.applied < applied for member in voters):
            return 0
        return await self._local.sweep(keep, older_than_s=older_than_s)

    async def erase(self, checksum: bytes) -> None:
        """Erase the local copy. Each member erases its own."""
        if self.cache is not None:
            await self.cache.erase(checksum)
        await self._local.erase(checksum)

    async def writable(self) -> bool:
        """Whether the local disk is neither read-only nor full."""
        return await self._local.writable()

    async def close(self) -> None:
        """Cancel transfers, and close the peer streams and the local storage."""
        self._closed = True
        tasks = [*self._sending, *self._fetching.tasks(), *self._serving]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await self.reachability.close()
        await self._pool.close()
        await self._local.close()
        if self.cache is not None:
            await self.cache.close()

    # serving peers

    async def _serve(self, peer: Hello, reader: FrameReader, writer: FrameWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._serving.add(task)
        try:
            greeted = True
            while not self._closed and (frame := await reader.read()) is not None:
                if not greeted and not self._is_member(peer.name):
                    return  # the peer was removed after the handshake
                greeted = False
                request = _decoded(_request, frame)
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
            self._log.warning("peer request failed", peer=peer.name, reason=_error_text(error))
        finally:
            self._serving.discard(task)

    def _log_transfer(self, peer: str, request: Get | Put) -> None:
        """Log a transfer made for a client request, so that its ID appears on both nodes."""
        if tracing.request_id():
            event = "peer requested object" if isinstance(request, Get) else "peer offered object"
            self._log.info(event, peer=peer, object=request.checksum.hex())

    def _is_member(self, name: str) -> bool:
        return any(member.name == name for member in self._members())

    async def _serve_get_many(self, request: GetMany, writer: FrameWriter) -> None:
        for start in range(0, len(request.checksums), READ_BATCH):
            checksums = request.checksums[start : start + READ_BATCH]
            contents = await self._local.read_small(checksums)
            for checksum, data in zip(checksums, contents, strict=True):
                if not data:
                    await self._serve_get(checksum, writer)
                    continue
                async with asyncio.timeout(FRAME_TIMEOUT_S):
                    await writer.write(msgspec.msgpack.encode(len(data)))
                    await writer.write(data)

    async def _serve_get(self, checksum: bytes, writer: FrameWriter) -> None:
        try:
            blob = await self._open_here(checksum)
        except (NotFound, Damaged):
            await _with_timeout(writer.write(msgspec.msgpack.encode(-1)))
            return
        await _with_timeout(writer.write(msgspec.msgpack.encode(blob.size)))
        await _send_chunks(blob, writer)

    async def _serve_put(self, request: Put, reader: FrameReader, writer: FrameWriter) -> None:
        if not 0 <= request.size <= SIZE_MAX or len(request.checksum) != 32:
            raise Malformed(f"invalid checksum or object size ({request.size} bytes)")
        if request.data:
            await self._serve_inline_put(request, writer)
            return
        if await self._local.renew(request.checksum, request.size):
            await _with_timeout(writer.write(HAVE))
            return
        await _with_timeout(writer.write(SEND))
        pieces = _receive_chunks(reader, request.size)
        try:
            async with self._claim_offer(request):
                await self._store_received(request.checksum, request.size, pieces, self._local)
        except StorageFull:
            async for _ in pieces:  # the sender reads the response only after its last chunk
                pass
            await _with_timeout(writer.write(FULL))
            return
        self.queue.discard(request.checksum)
        await _with_timeout(writer.write(KEPT))

    async def _serve_inline_put(self, request: Put, writer: FrameWriter) -> None:
        """Store an object that was sent inline."""
        spooled = self._spool.small(request.data)
        if spooled.checksum != request.checksum or spooled.size != request.size:
            raise Malformed(MISMATCH)
        try:
            async with self._claim_offer(request):
                await self._local.put(spooled)
        except StorageFull:
            await _with_timeout(writer.write(FULL))
            return
        self.queue.discard(request.checksum)
        await _with_timeout(writer.write(KEPT))

    def _voters(self) -> list[str]:
        return [m.name for m in self._members() if m.role != "joining" and not m.replica]

    def _others(self) -> list[str]:
        """The other voters that are reachable."""
        return [
            m.name for m in self._members() if m.name != self._me and m.reachable and not m.replica
        ]

    def _sources(self) -> list[str]:
        """The voters to fetch from, in random order.

        A replica that is only reconnecting tries all of them. A partitioned one tries none, because
        each attempt could take until its timeout.
        """
        names = self._others()
        if not names and self._is_replica and not self._is_cut_off():
            names = self._voters()
        random.shuffle(names)
        return names


async def _send_chunks(blob: LocalBlob, writer: FrameWriter) -> None:
    async for chunk in blob.chunks(0, blob.size):
        for start in range(0, len(chunk), PIECE):
            await _with_timeout(writer.write(chunk[start : start + PIECE]))


async def _receive_size(reader: FrameReader) -> int | None:
    """Read the start of the response to a Get. Returns None if the member lacks the object."""
    frame = await _with_timeout(reader.read())
    if frame is None:
        raise ConnectionResetError("the member closed the connection")
    size = _decoded(_size, frame)
    if size > SIZE_MAX:
        raise Malformed(f"invalid object size ({size} bytes)")
    return None if size < 0 else size


async def _receive_verified(reader: FrameReader, size: int, checksum: bytes) -> bytes:
    data = await _receive_whole(reader, size)
    if await asyncio.to_thread(sha256, data) != checksum:
        raise Malformed(MISMATCH)
    return data


async def _receive_whole(reader: FrameReader, size: int) -> bytes:
    return b"".join([piece async for piece in _receive_chunks(reader, size)])


async def _receive_chunks(reader: FrameReader, size: int) -> AsyncGenerator[bytes, None]:
    """Yield chunks that total `size` bytes. Raises Malformed for any other length."""
    while size > 0:
        piece = await _with_timeout(reader.read())
        if not piece or len(piece) > size:
            raise Malformed("the received object does not have the declared size")
        size -= len(piece)
        yield piece


async def _with_timeout(step: Awaitable[T]) -> T:
    async with asyncio.timeout(FRAME_TIMEOUT_S):
        return await step


def _decoded(decoder: msgspec.msgpack.Decoder[T], frame: bytes | None) -> T:
    try:
        return decoder.decode(frame or b"")
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise Malformed(str(error)) from None


def _error_text(error: BaseException) -> str:
    return str(error) or type(error).__name__
