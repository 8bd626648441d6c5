"""Searches the download history, and warns about a package or version that the hub does not know."""

from __future__ import annotations

from contextlib import suppress

from cluster import DiskReadOnly
from hexhub.actions.catalog import typed_packages
from hexhub.derived import table_scans
from hexhub.domain.accounts import viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.catalog.download_history_search import PAGE_SIZE, Filter, Page, search
from hexhub.domain.catalog.typed_packages import Intent
from hexhub.domain.core.typed_names import split_package
from hexhub.health.reports import WRITE
from hexhub.hub import Hub


async def read_page(
    hub: Hub,
    viewer: Viewer,
    wanted: Filter,
    after: str,
    *,
    size: int = PAGE_SIZE,
    hub_wide: bool = False,
) -> Page:
    """Return one page. Only the administration pages pass `hub_wide`. Raises BadRequest, NotFound."""
    days = hub.access_settings.download_history_days
    page = await table_scans.read_in_thread(
        hub.store, search, viewer, wanted, days=days, after=after, size=size, hub_wide=hub_wide
    )
    if wanted.package and not after and not page.has_current_package:
        repository, name = split_package(wanted.package, None)
        reader = viewers.UNRESTRICTED if hub_wide else viewer
        found = await typed_packages.check(
            hub, reader, repository, name, wanted.version, Intent.SEARCH_OR_BLOCK
        )
        if found.suggestions or not page.entries:
            page.match.suggestions += found.suggestions
            page.match.warnings += found.warnings
    unable = sorted({each.member for each in hub.health.verdict.failures if each.work == WRITE})
    with suppress(DiskReadOnly):  # a single node has no verdict
        if not unable and not hub.node.settings.takes_writes():
            unable = [hub.node.settings.name]
    if unable and not after:
        who = ", ".join(unable) if hub_wide or viewer.is_unrestricted else "a node"
        page.match.warn(f"Recent downloads from {who} are missing until its disk accepts writes")
    return page
