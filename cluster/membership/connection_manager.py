"""Maintains one Raft connection to each peer, and stores the peers' addresses."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from cluster.configuration import name_of
from cluster.consensus.raft import Raft
from cluster.discovery import Discovery
from cluster.errors import DECODE_ERRORS, LinkRefused
from cluster.files import replace_file
from cluster.transport.handshake import Address, Hello, Link
from cluster.transport.streams import RAFT, Streams

log = logging.getLogger("cluster.connection_manager")

POLL_SECONDS: Final = 0.05
FIRST_RETRY_SECONDS: Final = 0.1
LAST_RETRY_SECONDS: Final = 0.5
PASSIVE_WAIT_SECONDS: Final = 1.0
"""The member with the smaller id waits this long for the other to connect."""
REPLICA_WAIT_SECONDS: Final = 3.0
"""A voter dials a replica only this often. Replicas dial first, unless they do not know the voter."""
ADDRESSES: Final = "addresses"
"""The file name of the address book in the data directory."""
REDISCOVER_AFTER: Final = 4
"""After this many failed connections, query discovery in case the member has moved."""


class AddressBook:
    """Member addresses by ID. Persisted, because a starting node needs them to reach any peer."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self.addresses: dict[str, Address] = {}
        try:
            self.addresses = msgspec.json.decode(path.read_bytes(), type=dict[str, Address])
        except FileNotFoundError:
            pass
        except DECODE_ERRORS:
            log.warning("%s cannot be read: members will be looked up again", path)

    def update(self, found: dict[str, Address]) -> None:
        """Merge the member addresses that have a port, and save the file if any changed."""
        known = {member: where for member, where in found.items() if where[1]}
        if any(self.addresses.get(member) != where for member, where in known.items()):
            self.addresses |= known
            replace_file(self._path, msgspec.json.encode(self.addresses))

    def forget(self, member: str) -> None:
        """Discard an address. The next update saves the file."""
        self.addresses.pop(member, None)

    def resolve(self, who: str, members: frozenset[str]) -> Address | None:
        """The address of a member by id or name."""
        if who in self.addresses:
            return self.addresses[who]
        named = [one for one in members if name_of(one) == who]
        return self.addresses.get(named[0]) if named else None


class _Reconnect:
    """The reconnection state of one member."""

    __slots__ = ("at", "failures", "task")

    def __init__(self, at: float) -> None:
        self.at = at
        self.failures = 0
        self.task: asyncio.Task[None] | None = None


class ConnectionManager:
    """Connects one node to the other members."""

    def __init__(
        self,
        raft: Raft,
        streams: Streams,
        book: AddressBook,
        discovery: Discovery | None,
        admit: Callable[[Hello], bool],
        confirm_move: Callable[[str, Address], Awaitable[bool]] | None = None,
    ) -> None:
        """`confirm_move` verifies a discovered address, if discovery can also find clones."""
        self._confirm_move = confirm_move
        self._raft = raft
        self._streams = streams
        self._book = book
        self._discovery = discovery
        self._admit = admit
        self._tries: dict[str, _Reconnect] = {}

    async def run(self) -> None:
        """Reconnect to disconnected members until canceled."""
        loop, changed = asyncio.get_running_loop(), asyncio.Event()

        def wake() -> None:
            with suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(changed.set)

        self._raft.on_disconnect = wake
        try:
            while True:
                changed.clear()
                neighbors = self._raft.neighbors
                for member in self._tries.keys() - neighbors:
                    task = self._tries[member].task
                    if task is None or task.done():
                        del self._tries[member]
                for member in neighbors:
                    self._ensure_connected(member, loop.time())
                if self._tries:
                    await asyncio.sleep(POLL_SECONDS)
                else:
                    await changed.wait()
                    # A replaced connection ends just before its successor is registered.
                    await asyncio.sleep(POLL_SECONDS / 2)
        finally:
            tasks = [one.task for one in self._tries.values() if one.task is not None]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    def unreachable_members(self) -> frozenset[str]:
        """Disconnected members to which a connection attempt has failed."""
        return frozenset(member for member, one in self._tries.items() if one.failures)

    def _ensure_connected(self, member: str, now: float) -> None:
        if self._raft.carrier.has(member):
            self._tries.pop(member, None)
            return
        raft, attempt = self._raft, self._tries.get(member)
        least = REPLICA_WAIT_SECONDS if member in raft.replicas else 0.0
        if attempt is None:
            wait = 0.0 if raft.replica or raft.member > member else PASSIVE_WAIT_SECONDS
            attempt = self._tries[member] = _Reconnect(now + max(wait, least))
        if attempt.task is not None and attempt.task.done():
            attempt.task = None
        if attempt.task is None and now >= attempt.at:
            # Without the cap, a long absence would overflow the float.
            wait = min(FIRST_RETRY_SECONDS * 2 ** min(attempt.failures, 16), LAST_RETRY_SECONDS)
            attempt.at = now + max(wait, least)
            attempt.task = asyncio.create_task(self._dial(member, attempt))

    async def _dial(self, member: str, attempt: _Reconnect) -> None:
        for address in await self._candidate_addresses(member, attempt.failures):
            known = self._book.addresses.get(member)
            confirm = None if address == known else self._confirm_move
            if confirm and known and not await confirm(member, address):
                continue
            if confirm and self._raft.has_wire(member):
                return  # it has connected meanwhile
            try:
                link = await self._streams.dial(address, RAFT, may_suspend=confirm is None)
            except (OSError, TimeoutError, LinkRefused) as error:
                log.debug("%s at %s:%d: %s", member, *address, error)
                continue
            if link.peer.member == member:
                self.register_link(link)
                attempt.at = asyncio.get_running_loop().time() + PASSIVE_WAIT_SECONDS
                return
            link.close()
        attempt.failures += 1

    async def connect_to_leader(self, name: str, members: dict[str, Address]) -> None:
        """Connect to a leader that may have joined or moved during this member's absence.

        Raises OSError, LinkRefused.
        """
        for member, address in members.items():
            known = member in self._raft.others and self._book.addresses.get(member) == address
            if name_of(member) == name and not known and not self._raft.has_wire(member):
                self.register_link(await self._streams.dial(address, RAFT))

    def register_link(self, link: Link) -> None:
        """Hand a connection to the Raft log after its handshake, whichever side opened it."""
        if self._raft.suspended or link.peer.member == self._raft.member:
            link.close()
            return
        self._book.update({link.peer.member: link.peer.address})
        if self._admit(link.peer):
            self._raft.adopt(link)
        else:
            link.close()

    async def _candidate_addresses(self, member: str, failures: int) -> list[Address]:
        known = self._book.addresses.get(member)
        found = [known] if known is not None else []
        if self._discovery is not None and (known is None or failures >= REDISCOVER_AFTER):
            peers = await self._discovery.peers()
            found += [(p.host, p.port) for p in peers if p.name == name_of(member) and p.port]
        # An absent member's address may have been reused. Dialing it would replace a live connection.
        raft = self._raft
        taken = {self._book.addresses.get(one) for one in raft.neighbors if raft.has_wire(one)}
        return [address for address in dict.fromkeys(found) if address not in taken]
