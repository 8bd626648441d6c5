"""Describes the members and their roles from one node's local state."""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING

from cluster.configuration import name_of
from cluster.consensus.raft import Raft
from cluster.node.network import Network
from cluster.status import Member
from cluster.transport.handshake import format_address

if TYPE_CHECKING:
    from cluster.node.node import Node

_member = lru_cache(maxsize=64)(Member)
"""Several tasks list the members every second, and an idle cluster's do not change."""


def list_members(node: Node, network: Network, raft: Raft | None) -> tuple[Member, ...]:
    """The members as this node sees them, itself first."""
    newest = _newest_index(raft)
    own = _member(
        name=node.settings.name,
        role=role_of(raft),
        reachable=True,
        applied=0 if raft is None else raft.applied,
        lag=max(0, newest - node.store.applied) if node.replica else 0,
        replica=node.replica,
        address=format_address(network.address),
        version=node.settings.version,
        schema=node.schema.number,
    )
    if raft is None:
        return (own,)
    configuration = raft.configuration
    reachable = raft.peers.reachable() | (raft.peers.live_peers() - raft.neighbors)
    others = []
    for member in sorted(configuration.members - {raft.member}, key=name_of):
        replica = member in configuration.replicas
        role = "replica" if replica else "leader" if leader_of(raft) == member else "follower"
        at = raft.peers.applied.get(member, 0)
        hello = network.versions.hellos.get(member)
        where = format_address(network.book.addresses.get(member, ("", 0)))
        version, schema = ("", 0) if hello is None else (hello.version, hello.schema)
        lag = max(0, newest - at)
        others.append(
            _member(
                name_of(member),
                role,
                member in reachable,
                at,
                lag,
                where,
                version,
                schema,
                replica=replica,
            )
        )
    return (own, *others)


def role_of(raft: Raft | None) -> str:
    """The role that a node reports for itself."""
    if raft is None or not raft.standing:
        return "joining"
    if raft.replica:
        return "replica"
    if raft.leading and not raft.stalled:  # a paused member cannot learn that it was replaced
        return "leader"
    return "candidate" if raft.leader is None else "follower"


def leader_of(raft: Raft | None) -> str | None:
    """The leader's ID; None if there is no leader or it is unreachable."""
    return None if raft is None or raft.cut_off or raft.stalled else raft.leader


def _newest_index(raft: Raft | None) -> int:
    """The highest index known to be committed. A lagging replica learns it from pings."""
    if raft is None:
        return 0
    reported = [raft.peers.applied.get(one, 0) for one in raft.others] if raft.replica else []
    return max([raft.commit, *reported])
