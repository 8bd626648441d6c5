"""Reports the prefetched files that are no longer cached, for exports."""

from __future__ import annotations

from hexhub.cli.framework.node import Options
from hexhub.monitoring.findings.mirror import group_paths

REASON = "it was prefetched, but then evicted; prefetch it again"


def by_upstream(options: Options) -> dict[str, list[str]]:
    """Return the paths of the evicted files."""
    rows = options.request("GET", "/mirror/evicted")
    return group_paths(rows)
