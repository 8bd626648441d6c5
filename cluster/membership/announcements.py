"""Decides whether an announced address belongs to a member that has moved, or to a clone.

A clone has the member's ID and secret, so no handshake tells them apart. A member that has moved
connects to its peers itself, however, and an announcement is needed only if it cannot:

- It does not know this node, or not at this address. A connected member confirms the move.
- Both have moved, and no member connects them. It then lists this node at a former address.

A clone meets neither condition: it lists this node's current address, or that of another clone.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from cluster import markers
from cluster.consensus.raft import Raft
from cluster.errors import DECODE_ERRORS, LinkRefused
from cluster.membership.connection_manager import AddressBook
from cluster.membership.membership import Membership
from cluster.transport.handshake import Address

log = logging.getLogger("cluster.announcements")

FORMER_ADDRESSES_MAX: Final = 16
QUERY_SECONDS: Final = 2.0


def update_former_addresses(
    directory: Path, last: Address | None, current: Address
) -> list[Address]:
    """Return the addresses that this node had before `current`, after adding `last` to them."""
    stored: list[Address] = []
    with suppress(*DECODE_ERRORS):
        text = markers.read(directory, markers.FORMER_ADDRESSES) or "[]"
        stored = msgspec.json.decode(text, type=list[Address])
    former = [each for each in dict.fromkeys([last, *stored]) if each and each != current]
    del former[FORMER_ADDRESSES_MAX:]
    if former != stored:
        try:
            markers.write(directory, markers.FORMER_ADDRESSES, msgspec.json.encode(former).decode())
        except OSError as error:
            log.warning("cannot store this node's former address: %s", error)
    return former


class Announcements:
    """Verifies the addresses from a discovery method that also finds other clusters."""

    def __init__(
        self, raft: Raft, membership: Membership, book: AddressBook, former: list[Address]
    ) -> None:
        self._raft = raft
        self._membership = membership
        self._book = book
        self._former = former

    async def confirm_move(self, member: str, address: Address) -> bool:
        """Whether an unreachable member has moved to an announced address."""
        raft = self._raft
        for witness in sorted(raft.others & raft.peers.reachable()):
            if await self._query_address(self._book.addresses.get(witness), member) == address:
                return True
        # With a lease, this node has a quorum, and the member that lacks one connects to it.
        if raft.lease_valid or not self._former:
            return False
        return await self._query_address(address, raft.member) in self._former

    async def _query_address(self, peer: Address | None, member: str) -> Address | None:
        """The address at which a peer lists a member. The query changes neither node."""
        if peer is not None:
            with suppress(OSError, TimeoutError, LinkRefused):
                async with asyncio.timeout(QUERY_SECONDS):
                    _, state = await self._membership.query_state(peer)
                return state.members.get(member)
        return None
