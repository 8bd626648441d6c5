"""Keeps a returning voter from serving its old tables while it has a leader."""

from __future__ import annotations

from hexhub.hub import Hub
from hexhub.node.background.health_probes import IN_SYNC_S

LEADER_S = 2.0
"""A voter with current tables has its lease by then, so a restored quorum interrupts no reads."""
LEADERLESS_S = 5.0
"""A snapshot on a slow link delays the heartbeats, so a leader can seem lost for a moment."""


class CatchUp:
    """Follows a node until it is first in sync. Without a leader, it serves reads as usual."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._is_complete = False
        self._unchanged_at = hub.clock.monotonic()

    def update(self, *, at_startup: bool = False) -> None:
        """Set the node's state. At startup, it has already waited for the leader's entries."""
        node, state, now = self._hub.node, self._hub.state, self._hub.clock.monotonic()
        if self._is_complete or node.replica or node.in_sync_within(IN_SYNC_S):
            self._is_complete = True
            state.set_catching_up(False)
            return
        has_leader = node.status().leader is not None
        has_lasted = now - self._unchanged_at >= (LEADER_S if has_leader else LEADERLESS_S)
        if at_startup or has_lasted or has_leader == state.is_catching_up:
            self._unchanged_at = now
            state.set_catching_up(has_leader)
