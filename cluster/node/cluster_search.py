"""Searches the discovered and known addresses for nodes of other clusters."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

from cluster import other_clusters
from cluster.configuration import name_of
from cluster.errors import (
    LinkRefused,
)
from cluster.maintenance import recovery
from cluster.membership import resync
from cluster.node.network import Network
from cluster.other_clusters import OtherCluster
from cluster.transport.handshake import Address

if TYPE_CHECKING:
    from cluster.node.node import Node


async def find_restored_peers(node: Node, network: Network) -> dict[str, Address]:
    """The nodes whose cluster was restored from an unrelated one, by name."""
    discovery, cluster = node.settings.discovery, node.raft.journal.identity.cluster
    if discovery is None or (node.settings.directory / recovery.ALONE).exists():
        return {}
    found = {}
    addresses = {(p.host, p.port) for p in await discovery.peers() if p.port}
    addresses |= {at for one in node.raft.others if (at := network.book.addresses.get(one))}
    connected = {network.book.addresses.get(one) for one in node.raft.peers.reachable()}
    for address in addresses - connected - {network.address}:
        with suppress(OSError, TimeoutError, LinkRefused):
            peer, _ = await network.require_membership().query_state(address)
            if resync.is_unrelated_restore(peer, cluster):
                found[peer.name] = address
    return found


async def find_other_clusters(node: Node, network: Network, wait_s: float) -> list[OtherCluster]:
    """The discovered nodes that belong to another cluster."""
    discovery, peers = node.settings.discovery, []
    if discovery is None or network.membership is None:
        return []
    with suppress(TimeoutError):
        async with asyncio.timeout(wait_s):
            peers = await discovery.peers()
    addresses = ((each.host, each.port) for each in peers)
    return await other_clusters.query(network.membership, network.hello(), addresses, wait_s)


async def find_successors(
    node: Node, network: Network, wait_s: float, *, replicas: bool
) -> list[OtherCluster]:
    """The copies of this cluster that run in the place of an absent voter, or replica."""
    raft = node.raft if node.has_cluster else None
    own = network.hello()
    if raft is None or network.membership is None:
        return []
    members = raft.voters.union(raft.configuration.replicas) if replicas else raft.voters
    absent = members - {raft.member} - raft.peers.reachable()
    names = {at: name_of(each) for each in absent if (at := network.book.addresses.get(each))}
    return [
        each
        for each in await other_clusters.query(network.membership, own, names, wait_s)
        if each.may_succeed(own) and each.peer.name == names[each.peer.host, each.peer.port]
    ]
