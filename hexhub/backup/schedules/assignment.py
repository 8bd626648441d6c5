"""Records which voters have the backup settings, for `derived/assignment.py`.

Unlike the members' published settings, this record outlasts a voter.
"""

from __future__ import annotations

from cluster import Node
from hexhub.derived import assignment
from hexhub.domain.operations import backups
from hexhub.health.reports import BACKUP
from hexhub.health.verdict import Verdict
from hexhub.runtime.task_runner import Task

INTERVAL_S = 1.0


def task(node: Node, *, has_settings: bool) -> Task:
    """Return the task that records whether this voter has the backup settings."""
    cluster, name = node.status().cluster, node.settings.name

    async def step() -> None:
        if node.replica or not node.lease_valid():
            return
        with node.store.view() as view:
            known = backups.configured_voters(view, cluster)
        # A single node and a cluster without backups store nothing.
        is_relevant = any(known.values()) or (has_settings and len(node.members()) > 1)
        if is_relevant and known.get(name) != has_settings:
            voters = {each.name for each in node.voters()}
            await node.store.transact(backups.record_settings, cluster, name, has_settings, voters)

    return Task("backup_assignment", step, INTERVAL_S, initial_delay_s=0)


def _configured(node: Node) -> dict[str, bool]:
    with node.store.view() as view:
        return backups.configured_voters(view, node.status().cluster)


def voters_with_settings(node: Node) -> list[str]:
    """Return the voters that have recorded their backup settings. A single node records none."""
    configured = _configured(node)
    return sorted(each.name for each in node.voters() if configured.get(each.name))


def is_assigned(node: Node, verdict: Verdict) -> bool:
    """Whether this node, which has the backup settings, creates the backups that are due."""
    own = {node.settings.name: True} if node.leading else {}  # it may not be recorded yet
    return assignment.is_assigned(node, _configured(node) | own, verdict, BACKUP)


def is_unassigned(node: Node, *, has_settings: bool) -> bool:
    """Whether the cluster has scheduled backups, and no available voter can create them."""
    configured = _configured(node)
    if not node.replica:
        configured[node.settings.name] = has_settings
    is_scheduled = any(configured.values())
    return (
        is_scheduled and node.lease_valid() and assignment.find_assignee(node, configured) is None
    )
