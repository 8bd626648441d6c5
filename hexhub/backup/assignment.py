"""Selects the voter that creates scheduled backups, because not every voter may have the settings."""

from __future__ import annotations

from cluster import Node
from hexhub import membership
from hexhub.domain.operations import backups
from hexhub.task_runner import Task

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


def _assignee(node: Node, configured: dict[str, bool]) -> str | None:
    """The leader, unless it is known to lack the settings. A release before 0.5.0 records nothing."""
    voters = [each for each in node.voters() if each.reachable]
    leader = next((each.name for each in voters if each.role == "leader"), None)
    if leader is None or configured.get(leader, True):
        return leader
    return min((each.name for each in voters if configured.get(each.name)), default=None)


def is_assigned(node: Node) -> bool:
    """Whether this node, which has the backup settings, creates the backups that are due."""
    if node.leading:
        return membership.is_member(node)
    # With a lease, this node has every acknowledged write.
    return node.lease_valid() and _assignee(node, _configured(node)) == node.settings.name


def is_unassigned(node: Node, *, has_settings: bool) -> bool:
    """Whether the cluster has scheduled backups, and no available voter can create them."""
    configured = _configured(node)
    if not node.replica:
        configured[node.settings.name] = has_settings
    is_scheduled = any(configured.values())
    return is_scheduled and node.lease_valid() and _assignee(node, configured) is None
