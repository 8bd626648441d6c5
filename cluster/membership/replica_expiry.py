"""Decides when the leader removes an absent replica."""

from __future__ import annotations

from typing import Final

from cluster.configuration import EXPIRE, FORGET, Configuration, MemberChange
from cluster.consensus.contact import SLACK_SECONDS

STEP_SECONDS_MAX: Final = 1.0
"""A longer gap between two observations is a pause of the leader, and does not count in full."""


class ReplicaExpiry:
    """Measures for how long the current leader has not reached each replica.

    Every term starts from zero, so a leader change can postpone an expiry but never hasten one.
    """

    def __init__(self, expiry_seconds: float, stale_read_seconds: float) -> None:
        self._expire_after = expiry_seconds or float("inf")
        self._forget_after = stale_read_seconds + SLACK_SECONDS
        self._term = -1
        self._replicas: frozenset[str] = frozenset()
        self._observed_at = 0.0
        self.absent_seconds: dict[str, float] = {}

    def observe(
        self, configuration: Configuration, reachable: frozenset[str], term: int, now: float
    ) -> None:
        """Update the absence of each replica. Call it regularly on a leader with a quorum."""
        before = self.absent_seconds if term == self._term else {}
        for member in configuration.replicas - self._replicas:  # it has joined or rejoined
            before.pop(member, None)
        step = min(now - self._observed_at, STEP_SECONDS_MAX)
        self._term, self._observed_at, self._replicas = term, now, configuration.replicas
        self.absent_seconds = {
            member: before[member] + step if member in before else 0.0
            for member in (configuration.replicas | configuration.expired) - reachable
        }

    def next_change(self, configuration: Configuration) -> MemberChange | None:
        """Return a membership change that is due, or None.

        An expired replica may only be partitioned, so it stays listed until its stale reads end.
        """
        for member, seconds in sorted(self.absent_seconds.items()):
            if member in configuration.replicas and seconds > self._expire_after:
                return MemberChange(EXPIRE, member, "", 0)
            if member in configuration.expired and seconds > self._forget_after:
                return MemberChange(FORGET, member, "", 0)
        return None
