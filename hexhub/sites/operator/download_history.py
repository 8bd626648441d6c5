"""The download history, for `hexhub downloads`."""

from __future__ import annotations

from hexhub.derived import table_scans
from hexhub.domain.accounts import viewers
from hexhub.domain.catalog.download_history_search import PAGE_SIZE_MAX, Filter, search
from hexhub.formats.repository.download_events import HistoryEntry
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.pipeline import READ, operator_pipeline
from hexhub.sites.operator.specs import Query, Spec

routes = Routes(operator_pipeline)


@routes.get("/downloads", allow=READ)
@Spec(
    returns=(
        {"downloads": [dict.fromkeys(HistoryEntry._fields, "str")]},
        "{next: str|null, retention_days: int, dropped: int, limits: [str]}",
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
    store, days = call.hub.store, call.hub.access_settings.download_history_days
    page = await table_scans.read_in_thread(
        store,
        search,
        viewers.UNRESTRICTED,
        wanted,
        days=days,
        after=after or "",
        size=PAGE_SIZE_MAX,
    )
    return {
        "downloads": [entry._asdict() for entry in page.entries],
        "next": page.next,
        "retention_days": days,
        "dropped": page.dropped,
        "limits": page.limits,
    }
