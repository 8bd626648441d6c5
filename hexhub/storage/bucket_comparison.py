"""Tests over the cluster port whether two members use the same bucket.

    Request(report, marker)    the sender has just written `marker`, a random name, to its bucket
    Response(report, found)    whether the receiver can read that marker in its own bucket
    CONFIRM                    the marker still existed, so the receiver can rely on the result too

A marker is new for each test, because a copied bucket contains every older one. A result holds until
either member restarts. A test that cannot be completed has no result.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, Literal, Protocol

import msgspec

from cluster import ClusterError
from hexhub.errors import Unavailable
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.storage.member_backends import MemberBucket

if TYPE_CHECKING:
    from cluster.transport.streams import FrameReader, FrameWriter, StreamPeer, Streams

SERVICE = "storage-comparison"
BUCKET_TIMEOUT_S = 3.0
EXCHANGE_TIMEOUT_S = 4.0
PREPARE_TIMEOUT_S = 20.0
READ_DELAYS_S = (0.0, 0.1, 0.4)
"""Some S3-compatible servers do not return a new key immediately."""
CONFIRM = b"confirm"


class Progress(msgspec.Struct, kw_only=True):
    """The state of the copy that the leader coordinates during a migration."""

    total: int | None = None
    pending: int | None = None
    waiting_for: str | None = None


class StorageReport(msgspec.Struct, frozen=True, kw_only=True):
    """A member's description of its storage."""

    session: str
    """Changes whenever the member opens its storage, possibly with other settings."""
    kind: Literal["local", "s3"]
    bucket: str = ""
    """A digest of the settings that locate its bucket; empty without S3_BUCKET."""
    problem: str | None = None
    """Why the member refuses writes."""
    second_open: bool = False
    second_error: str | None = None
    """Why the second storage cannot be opened or filled."""
    migrating: bool = False
    progress: Progress | None = None


class Request(msgspec.Struct, frozen=True, kw_only=True):
    report: StorageReport
    marker: Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{32}\Z")] | None = None
    prepare: bool = False
    """Whether the receiver should open its second storage first."""


class Response(msgspec.Struct, frozen=True, kw_only=True):
    report: StorageReport
    found: bool | None = None


@dataclass(slots=True)
class Peer:
    """The latest results for another member."""

    report: StorageReport
    same_bucket: bool | None = None
    responding: bool = True


class Subject(Protocol):
    """This node's side of a comparison."""

    @property
    def bucket(self) -> MemberBucket | None:
        """The bucket, if it is open as the primary or the second storage."""
        ...

    def report(self) -> StorageReport:
        """Describe this node's storage."""
        ...

    async def prepare(self) -> None:
        """Open the second storage. A failure appears in the report."""


class Comparison:
    """Client and server of the test. `changed` is set when another member initiated a result."""

    def __init__(self, streams: Streams, subject: Subject, changed: asyncio.Event) -> None:
        self._streams = streams
        self._subject = subject
        self._changed = changed
        self.peers: dict[str, Peer] = {}
        streams.serve(SERVICE, self._serve)

    async def exchange_reports(self, names: Collection[str], *, prepare: bool = False) -> None:
        """Send this node's report to these members, and store theirs."""
        await asyncio.gather(*(self._exchange(name, prepare=prepare) for name in names))

    async def compare_buckets(self, names: Collection[str]) -> None:
        """Write a marker, and have these members read it."""
        bucket, marker = self._subject.bucket, secrets.token_hex(16)
        if bucket is None or not names:
            return
        try:
            async with asyncio.timeout(BUCKET_TIMEOUT_S):
                await bucket.write_member_marker(marker)
        except (Unavailable, TimeoutError):
            return
        await asyncio.gather(*(self._exchange(name, marker=marker) for name in names))
        with suppress(Unavailable, TimeoutError):
            async with asyncio.timeout(BUCKET_TIMEOUT_S):
                await bucket.delete_member_marker(marker)

    async def _exchange(self, name: str, marker: str | None = None, prepare: bool = False) -> None:
        request = Request(report=self._subject.report(), marker=marker, prepare=prepare)
        try:
            async with (
                asyncio.timeout(PREPARE_TIMEOUT_S if prepare else EXCHANGE_TIMEOUT_S),
                self._streams.meet(name, SERVICE) as (hello, reader, writer),
            ):
                if hello.name != name:
                    raise ConnectionError("another member has taken over the address")
                await writer.write(msgspec.msgpack.encode(request))
                response = msgspec.msgpack.decode(await reader.read() or b"", type=Response)
                peer = self._store(name, response.report)
                if response.found is not None:
                    peer.same_bucket = response.found
                    await writer.write(CONFIRM)
                    await reader.read()  # the member has the result when it closes the stream
        except (OSError, TimeoutError, ClusterError, *DECODE_ERRORS):
            if name in self.peers:
                self.peers[name].responding = False

    def _store(self, name: str, report: StorageReport) -> Peer:
        peer = self.peers.get(name)
        if peer is None or peer.report.session != report.session:
            peer = self.peers[name] = Peer(report)
            self._changed.set()
        peer.report, peer.responding = report, True
        return peer

    async def _serve(self, sender: StreamPeer, reader: FrameReader, writer: FrameWriter) -> None:
        async with asyncio.timeout(PREPARE_TIMEOUT_S):
            try:
                request = msgspec.msgpack.decode(await reader.read() or b"", type=Request)
            except DECODE_ERRORS:
                return
            peer = self._store(sender.name, request.report)
            if request.prepare:
                await self._subject.prepare()
            found = await self._find(request.marker) if request.marker else None
            response = Response(report=self._subject.report(), found=found)
            await writer.write(msgspec.msgpack.encode(response))
            # A sender that has timed out deletes its marker, and does not confirm.
            if found is not None and await reader.read() == CONFIRM:
                if peer.same_bucket is not found:
                    self._changed.set()
                peer.same_bucket = found

    async def _find(self, marker: str) -> bool | None:
        bucket = self._subject.bucket
        if bucket is None:
            return None
        try:
            async with asyncio.timeout(BUCKET_TIMEOUT_S):
                for delay in READ_DELAYS_S:
                    await asyncio.sleep(delay)
                    if await bucket.has_member_marker(marker):
                        return True
        except (Unavailable, TimeoutError):
            return None
        return False
