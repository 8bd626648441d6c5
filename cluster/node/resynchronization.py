"""Suspends a running node, so that its next open copies the leader's data."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from typing import TYPE_CHECKING

from cluster.configuration import name_of
from cluster.consensus.raft import Raft
from cluster.errors import (
    LinkRefused,
)
from cluster.membership import rebuild, resync
from cluster.node.network import Network
from cluster.transport.handshake import Address

if TYPE_CHECKING:
    from cluster.node.node import Node

log = logging.getLogger("cluster.node")


class Resynchronization:
    """Starts and completes the procedure in `membership.resync`."""

    def __init__(self, node: Node, network: Network) -> None:
        self._node = node
        self._network = network
        self._rebuild_requests = 0
        self.pending: resync.Resync | None = None
        """The resynchronization that this node was opened with, until it holds a lease."""

    @property
    def active(self) -> bool:
        """Whether this node is resynchronizing, or is checking whether it may."""
        return bool(self._rebuild_requests or self._node.suspended or self.pending)

    async def request(self, reason: str, source: Address | None, *, abandon: bool) -> None:
        """Suspend the node and store the request. Raises OSError."""
        directory, identity = self._node.settings.directory, self._node.raft.journal.identity
        self.suspend(f"resynchronizing, because {reason}")
        try:
            await asyncio.to_thread(
                resync.request, directory, reason, identity, source, abandon=abandon
            )
        finally:
            self._node.reopen_requested.set()

    async def rebuild(self) -> None:
        """Resynchronize if the other voters form a majority without this node."""
        rebuild.require_source(self._node.members(), self._node.integrity.differing)
        if self._node.leading:
            await self._node.transfer()
        await self._node.store.barrier()  # proves that another member leads a majority
        # If a majority set their tables aside, no leader could be elected again. Each voter reports
        # its intention before it queries the others, so concurrent rebuilds cannot miss each other.
        self._rebuild_requests += 1
        try:
            names = [member.name for member in self._node.members()[1:] if not member.replica]
            able = await asyncio.gather(*map(self._can_vote, names))
            unavailable = [name for name, can in zip(names, able, strict=True) if not can]
            rebuild.require_source(
                self._node.members(), self._node.integrity.differing, unavailable
            )
            await asyncio.to_thread(rebuild.delete_earlier_files, self._node.settings.directory)
            await self._node.resynchronize(rebuild.REQUESTED)
        finally:
            self._rebuild_requests -= 1

    async def check_history(self, raft: Raft) -> None:
        """Complete a resynchronization, or request one if the history has diverged."""
        if self.pending is not None and raft.lease_valid:
            raft.abstains = False
            resync.finish(self._node.settings.directory)
            self.pending = None
        if not raft.suspended and (leader := raft.divergence.overruling_leader()) is not None:
            reason = f"its history diverged from that of the leader {name_of(leader)}"
            await self._node.resynchronize(reason, self._network.book.addresses.get(leader))

    def suspend(self, reason: str) -> None:
        """Stop serving clients and peers until the node is opened again."""
        if not self._node.suspended:
            log.error("this node stops serving: %s", reason)
            self._node.suspended = reason
            self._node.streams.suspended = f"{self._node.settings.name} is suspended: {reason}"
            self._node.raft.suspend()
            self._node.store.invalidate_all(
                self._node.store.applied
            )  # subscribers drop what they have cached

    async def _can_vote(self, name: str) -> bool:
        """Whether another voter responds now, and is not being rebuilt."""
        if (address := self._network.resolve(name)) is not None:
            with suppress(OSError, TimeoutError, LinkRefused):
                peer, state = await self._network.require_membership().query_state(address)
                return peer.member in self._node.voter_ids and not state.rebuilding
        return False
