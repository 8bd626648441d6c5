"""The periodic work of a member: joining, removal, replica expiry, versions and draining."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection
from contextlib import suppress
from typing import TYPE_CHECKING

from cluster.configuration import EXPIRE
from cluster.consensus.raft import Raft
from cluster.errors import (
    ClusterError,
    LinkRefused,
    NoLeader,
    NotJoined,
)
from cluster.membership.replica_expiry import ReplicaExpiry
from cluster.node.departure import Departure
from cluster.node.network import Network
from cluster.node.removal_check import RemovalCheck
from cluster.node.resynchronization import Resynchronization
from cluster.storage import log_entries
from cluster.storage.state import State

if TYPE_CHECKING:
    from cluster.node.node import Node

log = logging.getLogger("cluster.node")

WATCH_SECONDS = 0.25
HEALTHY_WATCH_FACTOR = 4
LOST_SECONDS = 3.0
DEPARTURE_SECONDS = 5.0
"""A member that has left still verifies its handover, and a higher version would reject it."""
CONTACT = "contact"


class MaintenanceLoop:
    """Runs on the event loop of a node that listens for peers."""

    def __init__(
        self,
        node: Node,
        network: Network,
        departure: Departure,
        resynchronization: Resynchronization,
    ) -> None:
        self._node = node
        self._network = network
        self._departure = departure
        self._resync = resynchronization
        self._removal_check = RemovalCheck(node, network, departure)
        self._loop = asyncio.get_running_loop()
        settings = node.settings
        self._expiry = ReplicaExpiry(settings.replica_expiry_seconds, settings.believe_seconds)

    async def run(self, raft: Raft, state: State) -> None:
        """Run until canceled."""
        lost_since = outside_at = self._loop.time()
        healthy, members, upgrade_at = False, raft.members, lost_since
        while True:
            await asyncio.sleep(WATCH_SECONDS * (HEALTHY_WATCH_FACTOR if healthy else 1))
            healthy = self._is_healthy(raft)
            now = self._loop.time()
            with suppress(OSError):  # repeated later
                await self._resync.check_history(raft)
            if raft.suspended:
                continue
            raft.contact.save_lease_time(self._node.settings.directory / CONTACT)
            if raft.quorum and raft.standing:
                self._node.waits_for = ""
            if raft.quorum or raft.leading:
                lost_since = now
            before, members = members, raft.members
            if before - members:
                upgrade_at = now + DEPARTURE_SECONDS
            if raft.quorum and raft.leading:
                self._expire_replicas(raft, now)
                if now >= upgrade_at:
                    await self._raise_versions(raft, state, members)
            self._network.versions.disconnect_outdated(raft)
            if self._node.drained and raft.ready:
                await yield_leadership(self._node, self._network)
            if not (self._node.removed and raft.standing and raft.quorum) or self._departure.left:
                outside_at = now
            elif now - outside_at > LOST_SECONDS:
                self._departure.reinstate()
            if not raft.standing and not self._node.removed:
                with suppress(NoLeader, OSError, TimeoutError, LinkRefused):
                    await self._request_membership(raft)
            if (
                (raft.standing or raft.replica)
                and now - lost_since > LOST_SECONDS
                and not self._node.removed
            ):
                lost_since = now
                await self._removal_check.run(raft)

    async def _raise_versions(self, raft: Raft, state: State, members: frozenset[str]) -> None:
        await self._network.versions.upgrade(raft, state, members, self._expiry.absent_seconds)

    def _is_healthy(self, raft: Raft) -> bool:
        return (
            raft.quorum
            and raft.standing
            and raft.neighbors <= raft.peers.reachable()
            and not (self._node.drained or self._node.removed or self._resync.pending)
            and self._node.store.entry_version >= log_entries.automatic_version(log_entries.VERSION)
        )

    async def _request_membership(self, raft: Raft) -> None:
        try:
            await self._network.require_membership().request_membership(raft.journal.last_index)
            self._node.waits_for = ""
        except NotJoined as error:
            if self._node.waits_for != str(error):
                log.warning("not a member yet: %s", error)
            self._node.waits_for = str(error)

    def _expire_replicas(self, raft: Raft, now: float) -> None:
        configuration = raft.configuration
        self._expiry.observe(configuration, raft.peers.reachable(), raft.term, now)
        if (change := self._expiry.next_change(configuration)) is not None:
            if change.kind == EXPIRE:
                log.info("removing the absent replica %s", change.member)
            raft.change(change, lambda done: None)  # after a failure, it is still due


async def yield_leadership(
    node: Node, network: Network, candidates: Collection[str] | None = None
) -> None:
    """Transfer leadership to a member that is not drained; a drained one would pass it back."""
    for member in sorted(node.voters()[1:], key=lambda each: each.lag):
        if candidates is not None and member.name not in candidates:
            continue
        address = network.resolve(member.name)
        if not (node.leading and member.reachable and address):
            continue
        with suppress(ClusterError, OSError):
            _, peer_state = await network.require_membership().query_state(address)
            if not peer_state.drained and node.leading:
                await node.transfer(member.name)
