"""Rejects a second process that runs on a copy of a member's data directory.

Each process has a random ID. When a member connects with a new one, the earlier process keeps the
identity only if it responds after that moment. A restart or a move therefore waits for no timeout
other than that of a half-open connection.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from cluster import markers
from cluster.configuration import name_of
from cluster.consensus.raft import Raft
from cluster.errors import LinkRefused
from cluster.maintenance.recovery import OpenData
from cluster.membership.connection_manager import POLL_SECONDS, AddressBook
from cluster.membership.membership import SERVICE as MEMBERS
from cluster.transport.handshake import Address, Hello, format_address
from cluster.transport.streams import FrameReader, FrameWriter, Streams

log = logging.getLogger("cluster.duplicates")

SERVICE: Final = "duplicate"
CONNECTION_SECONDS: Final = 3.0
"""Longer than a silent Raft connection stays open."""
PROBE_SECONDS: Final = 1.0
ANNOUNCE_SECONDS: Final = 5.0
REPORT_SECONDS: Final = 20.0
"""How long a copy is reported after its last connection."""


class Duplicates:
    """Tracks which process holds each member's identity."""

    def __init__(
        self,
        raft: Raft,
        streams: Streams,
        book: AddressBook,
        own: Hello,
        former_address: Address | None,
        suspend: Callable[[str], None],
    ) -> None:
        self._raft = raft
        self._streams = streams
        self._book = book
        self._own = own
        self._suspend = suspend
        self._former_address = former_address
        self._holders: dict[str, Hello] = {}
        self._copies: dict[Address, tuple[str, float]] = {}
        self._rejected = asyncio.Event()
        streams.is_duplicate, streams.on_duplicate = self._is_duplicate, self._on_rejected
        streams.serve(SERVICE, self._serve, open=True)

    @property
    def reported(self) -> dict[str, str]:
        """The address of each running copy, and the name of the member that it duplicates."""
        since = time.monotonic() - REPORT_SECONDS
        return {
            format_address(at): name for at, (name, seen) in self._copies.items() if seen > since
        }

    async def announce(self) -> None:
        """Once this node is rejected, keep the members reporting it for as long as it runs."""
        await self._rejected.wait()
        while True:
            known = {self._book.addresses.get(member) for member in self._raft.members}
            found = {
                at for at in (*known, self._former_address) if at not in (None, self._own.address)
            }
            await asyncio.gather(*(_greet(self._streams, address, SERVICE) for address in found))
            await asyncio.sleep(ANNOUNCE_SECONDS)

    async def _is_duplicate(self, peer: Hello) -> bool:
        """Whether another live process has the peer's member ID. Raises TimeoutError if unknown."""
        member = peer.member
        if peer.cluster != self._own.cluster or member == self._own.member or self._holds(peer):
            return False
        duplicate = await self._connection_responds(peer)
        if not duplicate and (address := self._book.addresses.get(member)) != peer.address:
            holder = self._holders.get(member)
            duplicate = await self._runs_elsewhere(peer, address)
            if self._holders.get(member) is not holder and not self._holds(peer):
                raise TimeoutError(f"another process of {name_of(member)} connected meanwhile")
        if duplicate:
            self._record(peer)
        else:
            self._holders[member] = peer
        return duplicate

    def _holds(self, peer: Hello) -> bool:
        holder = self._holders.get(peer.member)
        return holder is not None and _is_same_process(holder, peer)

    async def _connection_responds(self, peer: Hello) -> bool:
        """Wait until the earlier process responds to a new ping, or its connection closes."""
        raft, since = self._raft, time.monotonic()
        async with asyncio.timeout(CONNECTION_SECONDS):
            # A concurrent connection of the same peer may be admitted during the wait.
            while raft.has_wire(peer.member) and not self._holds(peer):
                if peer.member in raft.peers.responded_since(since):
                    return True
                await asyncio.sleep(POLL_SECONDS)
        return False

    async def _runs_elsewhere(self, process: Hello, address: Address | None) -> bool:
        found = await _greet(self._streams, address, MEMBERS)
        return (
            found is not None
            and (found.cluster, found.member) == (process.cluster, process.member)
            and not _is_same_process(found, process)
        )

    async def _serve(self, peer: Hello, reader: FrameReader, writer: FrameWriter) -> None:
        if peer.cluster == self._own.cluster:
            self._record(peer)

    def _record(self, peer: Hello) -> None:
        name, address = name_of(peer.member), format_address(peer.address)
        if address not in self.reported:
            log.error("rejected the node at %s: it runs on a copy of the data of %s", address, name)
        self._copies[peer.address] = name, time.monotonic()

    def _on_rejected(self) -> None:
        """Yield, unless this process is evidently the one that the cluster relies on."""
        raft, own = self._raft, self._own
        unmoved = own.address == self._former_address
        if not (unmoved if raft.sole_voter else raft.lease_valid):
            self.yield_identity(_duplicate_reason(own.member))

    def yield_identity(self, reason: str) -> None:
        """Suspend this node. A retry would let it take over during the original's next restart."""
        self._rejected.set()
        self._suspend(reason)


async def detect_copy(opened: OpenData, streams: Streams, book: AddressBook, own: Hello) -> str:
    """At startup, why this process must not use the member's identity; empty if it may.

    This also works where the peers cannot help: the original may be stopped, and a sole voter
    elects itself. A single node has no cluster to disturb.
    """
    journal, directory = opened.journal, opened.directory
    member, last_name = journal.identity.member, markers.read(directory, markers.NAME)
    if journal.configuration_at(journal.last_index).members != {member}:
        found = await _greet(streams, book.addresses.get(member), MEMBERS)
        if found is not None and found.member == member and found.process != own.process:
            return _duplicate_reason(member)
        # A member that was renamed under an older release has its first name in its ID.
        if last_name is not None and own.name not in (last_name, name_of(member)):
            return (
                f"its data belongs to the member {last_name}, and a member of a multi-node cluster "
                "cannot be renamed: restore the name, or stop this copy and delete its data"
            )
    if last_name != own.name:
        await asyncio.to_thread(markers.write, directory, markers.NAME, own.name)
    return ""


def _duplicate_reason(member: str) -> str:
    return (
        f"another process is running as the member {name_of(member)}: stop this copy and delete "
        "its data, or stop the other process and restart this one"
    )


async def _greet(streams: Streams, address: Address | None, service: str) -> Hello | None:
    if address is not None:
        with suppress(OSError, TimeoutError, LinkRefused):
            async with asyncio.timeout(PROBE_SECONDS):
                return await streams.greet(address, service)
    return None


def _is_same_process(one: Hello, other: Hello) -> bool:
    return (one.process, one.name, one.address) == (other.process, other.name, other.address)
