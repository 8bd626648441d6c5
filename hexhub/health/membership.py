"""The questions about a node's state that its cluster flags decide alone.

They are separate from `derived/node_state.py`, because the storage layer below it needs them too.
"""

from __future__ import annotations

from cluster import Node


def is_member(node: Node) -> bool:
    """Whether this node's tables are its cluster's, so that it may act and delete by them."""
    return not (node.removed or node.former_member or node.suspended or node.superseded)


def has_departed(node: Node) -> bool:
    """Whether this node left or was removed, and has not joined or started a hub since."""
    return node.former_member


def was_removed(node: Node) -> bool:
    """Whether this node still has the tables of a cluster that no longer counts it."""
    return node.removed


def describe_unusable_tables(node: Node) -> str | None:
    """Why a backup of this node would not be the hub's. Completes "this node"."""
    if node.former_member:  # backups of its empty hub would displace the cluster's
        return "is no longer a cluster member"
    if node.join_refusal:
        return f"is {node.join_refusal}"
    return "is suspended and its data is stale" if node.suspended else None
