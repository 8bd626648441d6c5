"""Lets a command about the whole hub use any member of the only cluster on this machine."""

from __future__ import annotations

from dataclasses import replace
from http.client import HTTPException
from typing import Any

from hexhub.cli.common.local_node import LocalNode
from hexhub.runtime.local import control_socket

QUERY_S = 5.0


def any_member(node: LocalNode) -> LocalNode:
    """Resolve an ambiguous selection, if every running node reports the same cluster."""
    if not node.rivals:
        return node
    found = [(each, _read_state(each)) for each in (node, *node.rivals)]
    clusters = {state.get("cluster") for _, state in found}
    # A clone has the cluster ID and the name of its original, and a removed node retains the ID.
    names = {state.get("node") for _, state in found}
    active = [(each, state) for each, state in found if state.get("state") == "active"]
    if len(clusters) > 1 or len(names) < len(found) or not active:
        return node
    # The first name gives stable output, such as the port in a link.
    chosen, _ = min(active, key=lambda each: (not each[1]["quorum"], each[1]["replica"]))
    return replace(chosen, rivals=[], ambiguous_for_reads=False)


def _read_state(node: LocalNode) -> dict[str, Any]:
    try:
        _, state = control_socket.request(node.data_dir, "GET", "/cluster", timeout_s=QUERY_S)
    except (OSError, HTTPException):
        return {}
    return state if isinstance(state, dict) else {}
