"""Upgrades a node that left its cluster under 0.1.0, which restarted it as a healthy, empty hub."""

from __future__ import annotations

import structlog

from cluster import Node
from hexhub.backup import copied_tables
from hexhub.schema import empty_node


def record(node: Node) -> None:
    """Record a departure under an older release: a lone, unused node becomes a former member."""
    if not node.departure_unrecorded:
        return
    alone = len(node.members()) == 1
    with node.store.view() as view:
        used = not empty_node.may_stop_serving(view)
    try:
        if alone:
            # The files that it cached in its old cluster's storage do not make it the owner.
            copied_tables.mark(node.settings.directory)
        node.record_departure(former_member=alone and not used)
    except OSError as error:
        structlog.get_logger().error(
            "cannot record that this node left its cluster; will retry at the next start",
            error=str(error),
        )
