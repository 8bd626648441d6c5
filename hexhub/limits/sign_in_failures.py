"""What last went wrong when people signed in with the company's account, in words.

Each node notes what it met and writes it every few seconds, so that the administration page of any
node shows all of it, and a failed sign-in costs no write of its own.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

import msgspec
import structlog

from cluster import ClusterError, Transaction, View
from hexhub.schema import SignInFailure, SignInFailures
from hexhub.task_runner import Task

if TYPE_CHECKING:
    from cluster import Node

WRITTEN_EVERY_S = 5.0
KEPT = 30
KEPT_FOR = timedelta(days=14)


class Failures:
    """Those that this node met and has not written yet."""

    def __init__(self) -> None:
        self._new: list[SignInFailure] = []

    def note(
        self,
        cause: str,
        now: datetime,
        username: str = "",
        *,
        event: str = "a sign-in at the provider failed",
    ) -> None:
        """Log a failure, and keep it for the page. `cause` has no token and no claim in it."""
        structlog.get_logger().warning(event, cause=cause)
        self._new = merged([*self._new, SignInFailure(at=now, cause=cause, username=username)])

    def latest(self, view: View, now: datetime) -> list[SignInFailure]:
        """Those of every node, the newest first."""
        known = (each for row in view.scan(SignInFailures) for each in row.failures)
        return [each for each in merged([*known, *self._new]) if now - each.at < KEPT_FOR]

    def task(self, node: Node) -> Task:
        """Replicate new failures every few seconds."""
        return Task("sso_failure_log", lambda: self.write(node), WRITTEN_EVERY_S)

    async def write(self, node: Node) -> None:
        """Let the other nodes know; what cannot be written now is written later."""
        new, self._new = self._new, []
        try:
            if new:
                await node.store.transact(_add, node.settings.name, new)
        except ClusterError:
            self._new = merged([*new, *self._new])
            raise


def merged(failures: Iterable[SignInFailure]) -> list[SignInFailure]:
    """The last ones, the newest first; what happened to somebody again counts as one."""
    found: dict[tuple[str, str], SignInFailure] = {}
    for each in sorted(failures, key=lambda each: each.at):
        before = found.pop((each.cause, each.username), None)
        times = each.times + (before.times if before else 0)
        found[each.cause, each.username] = msgspec.structs.replace(each, times=times)
    return list(reversed(found.values()))[:KEPT]


def _add(tx: Transaction, node: str, new: list[SignInFailure]) -> None:
    row = tx.get(SignInFailures, node)
    known = row.failures if row else ()
    tx.put(SignInFailures(node=node, failures=tuple(merged([*known, *new]))))
