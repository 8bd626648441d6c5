"""The availability checks that precede a change of the voter set."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from typing import Final

from cluster.configuration import name_of
from cluster.consensus.raft import Raft
from cluster.errors import NotJoined

RESPONSE_SECONDS: Final = 3.0
POLL_SECONDS: Final = 0.02


async def check_promotion(raft: Raft, member: str) -> None:
    """Raise NotJoined unless a replica responds and promptly applies all committed entries."""
    since, commit, peers = time.monotonic(), raft.commit, raft.peers

    def obstacle() -> str:
        if member not in peers.responded_since(since):
            return "it is unreachable. Start it and try again"
        if (lag := commit - peers.applied.get(member, 0)) > 0:
            return f"it is {lag} entries behind. Try again when it has caught up"
        return ""

    await _wait_until_clear(obstacle, f"cannot promote {name_of(member)}")


async def check_departure(raft: Raft, member: str, action: str) -> None:
    """Raise NotJoined unless a majority of the voters other than `member` responds.

    Raft adopts a configuration before it is committed. Without that majority, the change could
    neither commit nor be undone.
    """
    if member not in raft.voters:
        return
    since, failure = time.monotonic(), f"cannot {action} {name_of(member)}"
    remaining = raft.voters - {member}
    if not remaining:
        raise NotJoined(f"{failure}: it is the only voter. Add or promote another member first")

    def obstacle() -> str:
        missing = remaining - raft.peers.responded_since(since) - {raft.member}
        if 2 * len(missing) < len(remaining):
            return ""
        names = ", ".join(sorted(map(name_of, missing)))
        return f"the remaining voters would have no quorum. Start or remove {names} first"

    await _wait_until_clear(obstacle, failure)


async def unresponsive_voters(raft: Raft) -> frozenset[str]:
    """Return the voters that do not respond to a new ping within RESPONSE_SECONDS."""
    since = time.monotonic()
    while True:
        missing = raft.voters - raft.peers.responded_since(since) - {raft.member}
        if not missing or time.monotonic() > since + RESPONSE_SECONDS:
            return missing
        await asyncio.sleep(POLL_SECONDS)


async def _wait_until_clear(obstacle: Callable[[], str], failure: str) -> None:
    deadline = time.monotonic() + RESPONSE_SECONDS
    while reason := obstacle():
        if time.monotonic() > deadline:
            raise NotJoined(f"{failure}: {reason}")
        await asyncio.sleep(POLL_SECONDS)
