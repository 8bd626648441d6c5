"""Recent SSO sign-in failures, for the administration page.

Each node buffers its failures and replicates them every few seconds. Every node can then show all
of them, without a Raft write per failure. That matters because anonymous users can cause them.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

import msgspec
import structlog

from cluster import ClusterError, Transaction, View
from hexhub.runtime.task_runner import Task
from hexhub.schema import SignInFailure, SignInFailures

if TYPE_CHECKING:
    from cluster import Node

WRITTEN_EVERY_S = 5.0
FAILURES_MAX = 30
RETENTION = timedelta(days=14)


class Failures:
    """Buffers this node's failures until they are replicated."""

    def __init__(self) -> None:
        self._new: list[SignInFailure] = []

    def record(
        self,
        cause: str,
        now: datetime,
        username: str = "",
        *,
        event: str = "SSO sign-in failed",
    ) -> None:
        """Log and buffer a failure. `cause` must contain no token or claim."""
        structlog.get_logger().warning(event, cause=cause)
        self._new = merge_failures(
            [*self._new, SignInFailure(at=now, cause=cause, username=username)]
        )

    def latest(self, view: View, now: datetime) -> list[SignInFailure]:
        """Return the recent failures of all nodes, newest first."""
        known = (each for row in view.scan(SignInFailures) for each in row.failures)
        return [each for each in merge_failures([*known, *self._new]) if now - each.at < RETENTION]

    def task(self, node: Node) -> Task:
        """Return the task that replicates new SSO failures every few seconds."""
        return Task("sso_failure_log", lambda: self.write(node), WRITTEN_EVERY_S)

    async def write(self, node: Node) -> None:
        """Replicate the buffered failures. They stay buffered if the write fails."""
        new, self._new = self._new, []
        try:
            if new:
                await node.store.transact(_add, node.settings.name, new)
        except ClusterError:
            self._new = merge_failures([*new, *self._new])
            raise


def merge_failures(failures: Iterable[SignInFailure]) -> list[SignInFailure]:
    """Merge failures with the same cause and user, and return the most recent, newest first."""
    found: dict[tuple[str, str], SignInFailure] = {}
    for each in sorted(failures, key=lambda each: each.at):
        before = found.pop((each.cause, each.username), None)
        times = each.times + (before.times if before else 0)
        found[each.cause, each.username] = msgspec.structs.replace(each, times=times)
    return list(reversed(found.values()))[:FAILURES_MAX]


def _add(tx: Transaction, node: str, new: list[SignInFailure]) -> None:
    row = tx.get(SignInFailures, node)
    known = row.failures if row else ()
    tx.put(SignInFailures(node=node, failures=tuple(merge_failures([*known, *new]))))
