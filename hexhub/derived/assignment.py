"""Selects the voter that does cluster-wide work, because not every voter may have its settings.

`configured` maps voters to whether they have them. A voter that it omits does the work only while
it leads. A member without a health report is never avoided and never a substitute, so it agrees
with the others about its own assignment.
"""

from __future__ import annotations

from collections.abc import Mapping

from cluster import Node
from hexhub.health import membership
from hexhub.health.reports import ESSENTIAL
from hexhub.health.verdict import Verdict


def find_assignee(node: Node, configured: Mapping[str, bool]) -> str | None:
    """The leader, unless it is known to lack the settings. None if no available voter has them."""
    voters = [each for each in node.voters() if each.reachable]
    leader = next((each.name for each in voters if each.role == "leader"), None)
    if leader is None or configured.get(leader, True):
        return leader
    return min((each.name for each in voters if configured.get(each.name)), default=None)


def is_assigned(node: Node, configured: Mapping[str, bool], verdict: Verdict, work: str) -> bool:
    """Whether this node does the work. It stays with the leader if no voter has the settings."""
    assignee = find_assignee(node, configured)
    if assignee is not None:
        substitutes = verdict.substitutes(assignee, work, *ESSENTIAL)
        assignee = min(filter(configured.get, substitutes), default=assignee)
    if node.leading:
        return membership.is_member(node) and assignee in (None, node.settings.name)
    # With a lease, this node has every acknowledged write.
    return node.lease_valid() and assignee == node.settings.name
