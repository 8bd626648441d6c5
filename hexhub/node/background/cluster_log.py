"""Logs the changes of the leader, the reachable members and the quorum."""

from __future__ import annotations

import structlog

from cluster import Node
from hexhub.clock import Clock

ELECTION_S = 5.0
"""A shorter time without a leader is an ordinary election."""


class ClusterLog:
    def __init__(self, node: Node, clock: Clock) -> None:
        self._node = node
        self._now = clock.monotonic
        self._leader: tuple[str | None, int] = None, 0
        self._reachable: dict[str, bool] = {}
        self._state: object = None
        self._quorum_at: float | None = None
        self._has_lost_quorum = False

    def update(self) -> None:
        """Log what has changed since the last call."""
        raft = self._node.raft
        if raft.alone and not self._reachable:
            return
        # The whole status would add 4% to an idle member's CPU time.
        has_quorum = raft.quorum and not self._has_lost_quorum
        state = has_quorum, raft.leader, raft.term, raft.configuration, raft.peers.reachable()
        if has_quorum and state == self._state:
            self._quorum_at = self._now()
            return
        self._state = state
        status, log, now = self._node.status(), structlog.get_logger(), self._now()
        before, (previous, _) = self._reachable, self._leader
        self._reachable = {each.name: each.reachable for each in status.members[1:]}
        for name, is_reachable in self._reachable.items():
            if is_reachable and not before.get(name):
                log.info("member reachable", member=name)
            elif before.get(name) and not is_reachable:
                log.info("member unreachable", member=name, was_leader=name == previous)
        for name in before.keys() - self._reachable.keys():
            log.info("member left", member=name)
        if status.leader and self._leader != (status.leader, status.term):
            self._leader = status.leader, status.term
            log.info("new leader", leader=status.leader, previous=previous, term=status.term)
        without_s = 0 if self._quorum_at is None else round(now - self._quorum_at)
        if status.quorum:
            if self._has_lost_quorum:
                log.info("quorum restored", duration_s=without_s)
            self._quorum_at, self._has_lost_quorum = now, False
        elif without_s >= ELECTION_S and not self._has_lost_quorum:
            self._has_lost_quorum = True
            lost = [name for name, is_reachable in self._reachable.items() if not is_reachable]
            log.warning("quorum lost", unreachable=lost, duration_s=without_s)
