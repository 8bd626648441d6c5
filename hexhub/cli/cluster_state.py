"""Reads the cluster state from the local node, for `hexhub cluster` and `hexhub doctor`."""

from __future__ import annotations

from typing import Any

from hexhub.cli.node import Failed, Options
from hexhub.local import control_socket

REJOIN = "run `hexhub cluster join`, or `hexhub cluster init` to start a new hub"


def read_state(options: Options) -> dict[str, Any]:
    """Return the cluster state. The status is ignored, because it is 503 without a quorum."""
    try:
        _, value = control_socket.request(options.node_dir, "GET", "/cluster")
    except OSError:
        value = options.request("GET", "/cluster")  # raises the standard connection error
    if not isinstance(value, dict) or "members" not in value:
        raise Failed("the node did not report its state", 6)
    return value
