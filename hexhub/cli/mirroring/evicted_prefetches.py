"""Reports the prefetched files that are no longer cached, for exports."""

from __future__ import annotations

from hexhub.cli.common.failures import is_unknown_route
from hexhub.cli.framework.node import Failed, Options
from hexhub.monitoring.findings.mirror import group_paths

REASON = "it was prefetched, but then evicted; prefetch it again"


def by_upstream(options: Options) -> dict[str, list[str]]:
    """Return the paths of the evicted files."""
    try:
        rows = options.request("GET", "/mirror/evicted")
    except Failed as error:
        if not is_unknown_route(error):
            raise
        return {}  # earlier releases do not record prefetches
    return group_paths(rows)
