"""The download history, for `hexhub downloads`."""

from __future__ import annotations

from dataclasses import asdict

from hexhub.actions.catalog.download_history import read_page
from hexhub.domain.accounts import viewers
from hexhub.domain.catalog.download_history_search import PAGE_SIZE_MAX, Filter
from hexhub.formats.repository.download_events import HistoryEntry
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.framework.pipeline import READ, operator_pipeline
from hexhub.sites.operator.framework.shapes import MATCH
from hexhub.sites.operator.framework.specs import Query, Spec

routes = Routes(operator_pipeline)


@routes.get("/downloads", allow=READ)
@Spec(
    returns=(
        {"downloads": [dict.fromkeys((*HistoryEntry._fields, "credential"), "str")]},
        "{next: str|null, retention_days: int, dropped: int, limits: [str]}",
        MATCH,
    )
)
async def list_downloads(
    call: Call,
    *,
    package: Query[str | None],
    version: Query[str | None],
    user: Query[str | None],
    org: Query[str | None],
    key: Query[str | None],
    after: Query[str | None],
) -> object:
    """List which credentials downloaded which releases, up to 1,000 at a time.

    Pass `next` as `after` until it is null, even after an empty page. `limits` states which
    downloads the result cannot include.
    """
    wanted = Filter(
        package=package or "", version=version or "", user=user or "", org=org or "", key=key or ""
    )
    page = await read_page(call.hub, viewers.UNRESTRICTED, wanted, after or "", size=PAGE_SIZE_MAX)
    return {
        "downloads": [entry._asdict() | {"credential": entry.credential} for entry in page.entries],
        "next": page.next,
        "retention_days": call.hub.access_settings.download_history_days,
        "dropped": page.dropped,
        "limits": page.limits,
    } | asdict(page.match)
