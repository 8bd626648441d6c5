"""Determines whether a member without a leader was removed, has expired or was superseded."""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import TYPE_CHECKING

from cluster.consensus.raft import Raft
from cluster.errors import (
    LinkRefused,
    NotJoined,
)
from cluster.membership import resync
from cluster.node.departure import Departure
from cluster.node.network import Network
from cluster.storage import log_entries
from cluster.transport.handshake import Address

if TYPE_CHECKING:
    from cluster.node.node import Node

log = logging.getLogger("cluster.node")


class RemovalCheck:
    """Queries other nodes, because a former member no longer receives the log."""

    def __init__(self, node: Node, network: Network, departure: Departure) -> None:
        self._node = node
        self._network = network
        self._departure = departure

    async def run(self, raft: Raft) -> None:
        """Query the voters for whether this node is still a member. An expired replica rejoins."""
        known = [at for one in sorted(raft.others) if (at := self._network.book.addresses.get(one))]
        discovery = self._node.settings.discovery if raft.replica else None
        # Every voter may have been replaced during a long absence.
        found = [] if discovery is None else [(p.host, p.port) for p in await discovery.peers()]
        successor, cluster_responds = None, False
        found += [
            at for one in sorted(raft.replicas) if (at := self._network.book.addresses.get(one))
        ]
        for address in dict.fromkeys(known + found if raft.replica else known):
            if raft.quorum:
                return
            with suppress(OSError, TimeoutError, LinkRefused):
                peer, peer_state = await self._network.require_membership().query_state(
                    address, raft.applied
                )
                is_trusted = resync.may_follow(self._node.settings, self._network.book, address)
                if peer.member in raft.members and not is_trusted:
                    continue  # it may be a clone; the connection manager follows a move
                ours = peer.cluster == raft.journal.identity.cluster
                # A removed voter that still runs has the cluster's ID, but can never lead it.
                non_voters = raft.replicas | raft.configuration.removed | {raft.member}
                cluster_responds |= ours and peer.member not in non_voters
                if raft.replica and raft.journal.identity.cluster in peer.ancestors:
                    if is_trusted:
                        successor = address
                    continue
                if ours and raft.replica and not peer_state.out and self._network.mesh is not None:
                    await self._network.mesh.connect_to_leader(
                        peer_state.leader, peer_state.members
                    )
                if not peer_state.out or not (ours or address in known):
                    continue
                # Removals are recorded reliably only since replicas were enabled.
                if (
                    peer_state.may_rejoin
                    and self._node.store.entry_version >= log_entries.REPLICAS_VERSION
                ):
                    if await self._rejoin(raft, address):
                        return
                    continue
                log.warning("%s was removed from its cluster", self._node.settings.name)
                self._departure.mark_removed()
                return
        if successor is not None and not cluster_responds and not raft.peers.reachable():
            with suppress(OSError):
                await self._node.resynchronize("its cluster was restored or recovered", successor)

    async def _rejoin(self, raft: Raft, address: Address) -> bool:
        try:
            await self._network.require_membership().rejoin(raft, address)
        except NotJoined as error:
            self._node.waits_for = str(error)
            log.warning("this replica has expired and cannot rejoin; will retry: %s", error)
            return False
        self._node.waits_for = ""
        return True
