"""Queries nodes that have this cluster's secret, but belong to another cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

from cluster.configuration import name_of
from cluster.discovery import Peer
from cluster.errors import LinkRefused
from cluster.membership.membership import Membership
from cluster.transport.handshake import Address, Hello


@dataclass(frozen=True, slots=True)
class OtherCluster:
    """A node of another cluster. `members` is 0 if nodes cannot join through it."""

    peer: Peer
    cluster: str
    ancestors: tuple[str, ...]
    members: int
    report: bytes
    """The result of its `Node.report`; empty from an earlier release."""
    lists_this_node: bool = False
    """Whether one of its members has the querying node's name and address."""

    def may_succeed(self, own: Hello) -> bool:
        """Whether it was restored or recovered from this cluster, or from one of its ancestors."""
        is_related = not {own.cluster, *own.ancestors}.isdisjoint(self.ancestors)
        return is_related and self.cluster not in own.ancestors


async def query(
    membership: Membership, own: Hello, addresses: Iterable[Address], wait_s: float
) -> list[OtherCluster]:
    """Return the other clusters that respond at these addresses within `wait_s`."""

    async def query_one(address: Address) -> OtherCluster | None:
        with suppress(OSError, TimeoutError, LinkRefused):
            async with asyncio.timeout(wait_s):
                hello, state = await membership.query_state(address)
            if hello.cluster not in ("", own.cluster):
                peer, members = Peer(hello.name, *address), len(state.members)
                listed = ((name_of(id), tuple(at)) for id, at in state.members.items())
                is_listed = (own.name, own.address) in listed
                return OtherCluster(
                    peer, hello.cluster, hello.ancestors, members, state.report, is_listed
                )
        return None

    targets = sorted(at for at in set(addresses) if at[1] and at != own.address)
    return [each for each in await asyncio.gather(*map(query_one, targets)) if each is not None]
