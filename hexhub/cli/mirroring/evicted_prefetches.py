"""Reports the prefetched files that are no longer cached, for `doctor` and exports."""

from __future__ import annotations

from collections.abc import Iterator

from hexhub.cli.common.failures import is_unknown_route
from hexhub.cli.diagnostics.checks_local import Finding
from hexhub.cli.framework.node import Failed, Options
from hexhub.schema import PUBLIC

REASON = "it was prefetched, but then evicted; prefetch it again"
SHOWN_MAX = 5


def by_upstream(options: Options) -> dict[str, list[str]]:
    """Return the paths of the evicted files."""
    try:
        rows = options.request("GET", "/mirror/evicted")
    except Failed as error:
        if not is_unknown_route(error):
            raise
        return {}  # earlier releases do not record prefetches
    found: dict[str, list[str]] = {}
    for row in rows:
        found.setdefault(row["upstream"], []).append(row["path"])
    return found


def check_prefetches(options: Options) -> Iterator[Finding]:
    """Report the evicted files of each upstream."""
    for upstream, paths in by_upstream(options).items():
        shown = ", ".join(paths[:SHOWN_MAX])
        if more := len(paths[SHOWN_MAX:]):
            shown += f" and {more} more"
        option = "" if upstream == PUBLIC else f" --upstream {upstream}"
        problem = f"prefetched files of {upstream} were evicted, and fail in an outage: {shown}"
        fix = (
            "raise the mirror quota and prefetch them again, or if they are not needed, "
            f"hexhub mirror evict --path PATH{option}"
        )
        yield Finding("mirror", "note", problem, fix)
