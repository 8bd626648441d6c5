"""Access control and navigation for the administration pages. Changes need a recent sign-in."""

from __future__ import annotations

from functools import partial
from typing import Any

from aiohttp.web import Response, StreamResponse

from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Access, Handler
from hexhub.sites.web.common import forms, pages, paging
from hexhub.sites.web.common.form_pipelines import RECENTLY_AUTHENTICATED, SIGNED_IN, form_pipeline

READ_ACCESS: Access = SIGNED_IN
WRITE_ACCESS: Access = RECENTLY_AUTHENTICATED

EVENT_STREAM_HEADERS = {
    "Content-Type": "text/event-stream",
    "Cache-Control": "no-store",
    "X-Accel-Buffering": "no",
}
"""Response headers for server-sent events. X-Accel-Buffering disables nginx buffering."""
PER_PAGE = paging.PER_PAGE
paged = paging.paginate
form = partial(forms.Form, page=lambda call: find_section(call.raw_path)[0])

SECTIONS = (
    ("", (("/admin", "Overview"), ("/admin/jobs", "Jobs"))),
    (
        "Access",
        (
            ("/admin/users", "Users"),
            ("/admin/organizations", "Organizations"),
            ("/admin/keys", "API keys"),
            ("/admin/downloads", "Download history"),
            ("/admin/sso", "Single sign-on"),
        ),
    ),
    (
        "Packages",
        (
            ("/admin/repositories", "Repositories"),
            ("/admin/packages", "Published packages"),
            ("/admin/names", "Name conflicts"),
            ("/admin/secrets", "Secret scanning"),
        ),
    ),
    (
        "Upstream",
        (
            ("/admin/upstream", "Upstream"),
            ("/admin/vendors", "Vendor repositories"),
            ("/admin/sources", "Allowed sources"),
            ("/admin/cached-packages", "Cached packages"),
            ("/admin/rules", "Rules"),
        ),
    ),
    (
        "System",
        (
            ("/admin/cluster", "Cluster"),
            ("/admin/storage", "Storage"),
            ("/admin/backups", "Backups"),
            ("/admin/announcement", "Announcement"),
            ("/admin/outgoing-email", "Outgoing email"),
            ("/admin/webhooks", "Webhooks"),
            ("/admin/audit", "Audit log"),
        ),
    ),
)
"""The navigation menu, as (group, ((path, label), ...))."""

HELP_TOPICS = {
    "/admin": "monitoring/overview",
    "/admin/jobs": "reference/background-tasks",
    "/admin/users": "accounts",
    "/admin/organizations": "organizations",
    "/admin/keys": "api-keys",
    "/admin/downloads": "download-history",
    "/admin/sso": "sso",
    "/admin/repositories": "operations/storage#set-a-storage-quota-for-an-organization",
    "/admin/packages": "retention#removing-and-moving-packages",
    "/admin/names": "mirror#dependency-confusion-protection",
    "/admin/secrets": "secret-scanning",
    "/admin/upstream": "mirror",
    "/admin/vendors": "vendor-repositories",
    "/admin/sources": "allowed-sources",
    "/admin/cached-packages": "mirror#limit-or-clear-the-caches-disk-space",
    "/admin/rules": "package-rules",
    "/admin/cluster": "operations/cluster#check-the-clusters-status",
    "/admin/storage": "operations/storage",
    "/admin/backups": "operations/backup",
    "/admin/announcement": "email#show-an-announcement-to-all-users",
    "/admin/outgoing-email": "email",
    "/admin/webhooks": "webhooks",
    "/admin/audit": "audit-log",
}
"""The manual topic for each menu entry."""


async def administration(call: Call, handler: Handler) -> StreamResponse:
    """Run the form pipeline, and return 404 unless the user is an administrator."""

    async def checked(call: Call) -> StreamResponse:
        if call.actor.user is None or not call.actor.user.admin:
            raise NotFound
        return await handler(call)

    return await form_pipeline(call, checked)


def find_section(path: str) -> tuple[str, str]:
    """Return the (path, label) of the menu entry that contains a path."""
    path = path.partition("?")[0]
    found = SECTIONS[0][1][0]
    for _, entries in SECTIONS:
        for address, label in entries:
            if path == address or (path.startswith(f"{address}/") and address != "/admin"):
                found = (address, label)
    return found


def page(template: str, *, status: int = 200, **values: Any) -> Response:
    """Render an administration template with the navigation menu."""
    return pages.page(
        f"admin/{template}",
        status=status,
        sections=SECTIONS,
        section_of=find_section,
        help_topics=HELP_TOPICS,
        **values,
    )


def search_text(call: Call, name: str = "q") -> str:
    """Return the search text, lowercased and truncated."""
    return str(call.query.get(name, "")).strip().lower()[:200]
