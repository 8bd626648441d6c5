"""Decides how long a starting node waits for its cluster before it serves clients."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress

from cluster import ClusterError, Node
from hexhub import membership
from hexhub.domain.core import settings
from hexhub.health import reports

RETRY_S = 0.2
LEADERLESS_RETRIES = 25
"""A snapshot on a slow link delays the heartbeats, so a leader can seem lost for a moment."""


def has_tables(node: Node) -> bool:
    """Whether the hub's keys are stored locally, so that reads can be served without a leader."""
    with node.store.view() as view:
        return settings.get(view, settings.HASHING_KEY) is not None


async def catch_up(node: Node, wait: Callable[[Node], Awaitable[None]]) -> None:
    """Return when the node may serve. `wait` runs `wait_until_formed` and refuses clients."""
    if not has_tables(node):
        await wait(node)
    if membership.was_removed(node):
        return
    try:
        await node.wait_until_caught_up()
    except ClusterError:
        if _can_catch_up(node):
            behind = reports.Result().after("catching up after a start", 0, 0)
            report = reports.Report(results={reports.REPLICATION: behind})
            node.set_member_report(reports.encode(report, 0))
            await wait(node)
            with suppress(ClusterError):
                await node.wait_until_caught_up()


async def wait_until_formed(node: Node) -> None:
    """Wait until this node has caught up. One with tables stops waiting if it no longer can."""
    is_returning, leaderless = has_tables(node), 0
    while not (is_returning and leaderless > LEADERLESS_RETRIES):
        if is_returning and _needs_repair(node):
            return
        try:
            await node.store.barrier()
            return
        except ClusterError:
            leaderless = 0 if _can_catch_up(node) else leaderless + 1
            await asyncio.sleep(RETRY_S)


def _can_catch_up(node: Node) -> bool:
    """A replica may serve stale reads, and so may a voter without a leader."""
    return not (node.replica or _needs_repair(node)) and node.status().leader is not None


def _needs_repair(node: Node) -> bool:
    """The repair needs the hub's tasks or commands. The health checks fail meanwhile."""
    integrity = node.integrity
    return bool(integrity.damage or integrity.transfer_failure) or not membership.is_member(node)
