"""Periodic checks of the tables and their snapshot, and the rebuild after damage is found."""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from functools import partial
from typing import Any

from cluster import ClusterError, Node
from cluster.maintenance import damaged_tables
from hexhub.runtime.task_runner import Task

INTERVAL_S = 3600.0
POLL_S = 300.0
FIRST_S = 60.0
ATTEMPTS = 2
"""A backup or a large write can enlarge the memory map, which interrupts a check. The map doubles,
so that rarely happens twice."""


def tasks(node: Node, reopen: asyncio.Event) -> Iterator[Task]:
    """The tasks of every node. Setting `reopen` closes and opens the tables."""
    integrity = node.integrity

    async def reopen_if_damaged() -> None:
        if integrity.damage:
            reopen.set()

    step = partial(_check_if_due, node)
    first_s = random.uniform(FIRST_S, 2 * FIRST_S)  # members that start together share one check
    yield Task("table_check", step, POLL_S, initial_delay_s=first_s, retry_s=POLL_S)
    yield Task("snapshot_check", integrity.verify_snapshot, INTERVAL_S, initial_delay_s=FIRST_S)
    yield Task("table_rebuild", reopen_if_damaged, INTERVAL_S, wake=integrity.damage_found)


async def check(node: Node) -> None:
    """Verify and compare the tables of all members. Raises ClusterError if this node's failed."""
    for _ in range(ATTEMPTS):
        comparison = await node.integrity.compare()
        if not comparison.was_interrupted:
            break
    if reason := comparison.skipped.get(node.settings.name):
        raise ClusterError(f"the tables of this node were not checked: {reason}")


async def _check_if_due(node: Node) -> None:
    """The leader starts the comparisons. Another node does so only if the leader's are absent."""
    age = abs(time.time() - node.integrity.compared_at)
    unchecked = node.settings.name in node.integrity.not_compared
    if unchecked or age > (INTERVAL_S - POLL_S if node.leading else INTERVAL_S + 2 * POLL_S):
        await check(node)


def comparison_state(node: Node) -> str:
    """`different`, `incomplete`, `equal`, or `single` for a node without other members."""
    if len(node.members()) == 1:
        return "single"
    if node.integrity.differing:
        return "different"
    return "incomplete" if node.integrity.not_compared else "equal"


def report(node: Node) -> dict[str, Any]:
    """The results of this node's checks, for the admin API."""
    integrity = node.integrity
    last = integrity.comparison
    rebuild = damaged_tables.last_rebuild(node.settings.directory)
    return {
        "node": node.settings.name,
        "comparison": comparison_state(node),
        "checked_at": last and _format_time(integrity.compared_at),
        "index": last and last.index,
        "digests": last.digests if last else {},
        "differing": integrity.differing,
        "majority": last is not None and last.reference is not None,
        "not_compared": integrity.not_compared,
        "damage": integrity.damage or None,
        "snapshot_transfer_error": integrity.transfer_failure or None,
        "rebuild": rebuild
        and {
            "at": _format_time(rebuild.at),
            "reason": rebuild.reason,
            "folder": str(rebuild.folder),
        },
    }


def _format_time(timestamp: float) -> str:
    return datetime.fromtimestamp(timestamp, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
