"""Presents a node to the membership protocol."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from cluster.consensus.raft import Raft
from cluster.node.departure import Departure
from cluster.node.network import Network
from cluster.node.resynchronization import Resynchronization
from cluster.transport.handshake import Address, Hello

if TYPE_CHECKING:
    from cluster.node.node import Node


class NodeAdapter:
    """Adapts a Node to the interface that `membership` needs."""

    def __init__(
        self,
        node: Node,
        network: Network,
        departure: Departure,
        resynchronization: Resynchronization,
        process: str,
    ) -> None:
        self._node = node
        self._network = network
        self._departure = departure
        self._resync = resynchronization
        self.streams = network.require_streams()
        self.process = process

    @property
    def raft(self) -> Raft | None:
        return self._node.raft if self._node.has_cluster else None

    @property
    def name(self) -> str:
        return self._node.settings.name

    @property
    def directory(self) -> Path:
        return self._node.settings.directory

    @property
    def drained(self) -> bool:
        return self._node.drained

    @property
    def join_refusal(self) -> str:
        node = self._node
        if node.former_member:
            return "no longer a member of its cluster"
        if node.provisional and node.has_cluster and not node.raft.neighbors:
            return "still starting"
        return node.join_refusal

    def report_to(self, peer: Hello | None) -> bytes:
        is_other = peer is not None and peer.cluster != self._network.hello().cluster
        return self._node.report() if is_other else b""

    def join_challenge(self) -> bytes:
        return self._node.join_challenge()

    @property
    def former_peers(self) -> dict[str, Address]:
        return self._departure.former_peers

    @property
    def rebuilding(self) -> bool:
        return self._resync.active

    @property
    def replica(self) -> bool:
        node = self._node  # a resynchronizing voter must not form a cluster either
        return node.replica or (not node.has_cluster and self._resync.pending is not None)

    @property
    def addresses(self) -> dict[str, Address]:
        return self._network.book.addresses

    async def snapshot(self) -> Path:
        return await self._node.snapshot()
