"""Detects whether this member is partitioned, and tracks how stale its data may be.

The tick thread updates this state after each tick, so that a stall of that thread is not mistaken
for unresponsive peers.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final, Protocol

from cluster.configuration import name_of

START_SECONDS: Final = 8.0
"""How long a member that has just started waits for the others."""
PARTITION_SECONDS: Final = 0.3
LEADERLESS_SECONDS: Final = 5.0
"""Longer than any election."""
STALL_SECONDS: Final = 0.3
PAUSED_SECONDS: Final = 1.0
RECONNECT_SECONDS: Final = 3.0
"""Time to reconnect after a pause, during which the peers closed their connections."""
SAVE_INTERVAL_SECONDS: Final = 10.0
SLACK_SECONDS: Final = 3.0
"""Upper bound on the time from a member's last message to the expiry of its last lease."""


class RaftState(Protocol):
    """The Raft state that partition detection reads."""

    @property
    def others(self) -> frozenset[str]:
        """The IDs of the other voters."""

    @property
    def voters(self) -> frozenset[str]:
        """The IDs of all voters."""


class Contact:
    """Tracks a member's last contact with a leader and with a majority."""

    def __init__(self, raft: RaftState, clock: Callable[[], float]) -> None:
        self._raft = raft
        self._clock = clock
        self._started_at = self._updated_at = clock()
        self._majority_at = self._leader_at = self._leased_at = self._started_at + START_SECONDS
        self._saved_at = float("-inf")
        self._last_contact: dict[str, float] = {}
        self.cut_off = False
        """Whether this member is partitioned or leaderless, so that retrying is pointless."""
        self.lagging = False
        """Whether this member has been running without a lease for longer than an election takes."""
        self.current_until = float("-inf")
        """The expiry of the latest lease, on the local monotonic clock."""

    def update(self, live_peers: frozenset[str], *, has_leader: bool, lease_until: float) -> None:
        """Record when a majority and a leader were last reachable."""
        now, raft = self._clock(), self._raft
        elapsed, self._updated_at = now - self._updated_at, now
        if elapsed > STALL_SECONDS:
            self._majority_at += elapsed
            self._leader_at += elapsed
            self._leased_at += elapsed
        if elapsed > PAUSED_SECONDS:
            self._majority_at = max(self._majority_at, now + RECONNECT_SECONDS)
        self._last_contact |= dict.fromkeys(live_peers, now)
        if lease_until > 0:  # negative without any lease
            self.current_until = max(self.current_until, lease_until)
        if lease_until > now or 2 * len(raft.others - live_peers) < len(raft.voters):
            self._majority_at = now
        if has_leader:
            self._leader_at = now
        if lease_until > now:
            self._leased_at = now
        self.lagging = now - self._leased_at > LEADERLESS_SECONDS
        self.cut_off = (
            now - self._majority_at > PARTITION_SECONDS
            or now - self._leader_at > LEADERLESS_SECONDS
        )

    def forget(self, member: str) -> None:
        """Discard the last contact with a former member."""
        self._last_contact.pop(member, None)

    def save_lease_time(self, path: Path) -> None:
        """Save the time of the last valid lease as a file's modification time."""
        now = self._clock()
        if self.current_until > now and now - self._saved_at > SAVE_INTERVAL_SECONDS:
            self._saved_at = now
            with suppress(OSError):  # a failure only shortens stale reads after a restart
                path.touch()

    def load_lease_time(self, path: Path) -> None:
        """Load the lease time that an earlier process saved. A future time is ignored."""
        with suppress(OSError):
            ago = time.time() - path.stat().st_mtime
            if ago >= 0:
                self.current_until = max(self.current_until, self._clock() - ago)

    def stale_members(
        self, members: Iterable[str], applied: dict[str, int], index: int, stale_read_seconds: float
    ) -> dict[str, float]:
        """Map each member that has not applied `index` to its remaining seconds of stale reads.

        `stale_read_seconds` is how long a member serves stale reads after its last lease.
        """
        now = self._clock()
        found: dict[str, float] = {}
        for member in sorted(members):
            remaining = (
                self._last_contact.get(member, self._started_at)
                + SLACK_SECONDS
                + stale_read_seconds
                - now
            )
            if applied.get(member, 0) < index and remaining > 0:
                name = name_of(member)  # an expired replica may share it with its replacement
                found[name] = max(remaining, found.get(name, 0.0))
        return found
