"""Reads the cluster state, for `hexhub cluster` and `hexhub doctor`."""

from __future__ import annotations

from typing import Any

from hexhub.cli.node import Failed, Options

REJOIN = "run `hexhub cluster join`, or `hexhub cluster init` to start a new hub"


def read_state(options: Options) -> dict[str, Any]:
    """Return the cluster state. The status is ignored, because it is 503 without a quorum."""
    with options.open("GET", "/cluster", check=False) as response:
        value = response.json()
    if not isinstance(value, dict) or "members" not in value:
        if options.is_remote and response.status >= 400:
            raise response.failure()
        raise Failed("the node did not report its state", 6)
    return value
