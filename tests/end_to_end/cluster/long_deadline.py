"""Raises a node's store deadline above the tests' HTTP timeout.

A request that waits for a leader then times out instead of returning 503 late.
"""

from __future__ import annotations

from cluster import store


def install() -> None:
    store.DEADLINE_SECONDS = 3600.0  # type: ignore[misc]
