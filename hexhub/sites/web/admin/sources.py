"""The administration page for allowed sources and their cached content."""

from __future__ import annotations

from collections.abc import Mapping

from aiohttp.web import Response, StreamResponse

from hexhub.derived import table_scans
from hexhub.domain.operations import sources
from hexhub.errors import Invalid
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import AllowedSource
from hexhub.sites.shared.administration import source_content
from hexhub.sites.web.admin import pipeline
from hexhub.sites.web.common import form_errors, pages
from hexhub.sites.web.common.form_pipelines import form_text

routes = Routes(pipeline.administration)

PATH = "/admin/sources"


@routes.get("/sources", allow=pipeline.READ_ACCESS)
async def index(call: Call) -> StreamResponse:
    """List the allowed sources and their cached repositories and files."""
    return await _page(call)


async def _page(call: Call, errors: Mapping[str, str] = form_errors.NONE) -> Response:
    found = await table_scans.read_in_thread(call.hub.store, source_content.list_content)
    content, pager = pipeline.paged(call, found, f"{PATH}?page=")
    with call.hub.store.view() as view:
        allowed = list(view.scan(AllowedSource))
    return pipeline.page(
        "sources.html",
        status=422 if errors else 200,
        allowed=allowed,
        content=content,
        pager_of=pager,
        errors=errors,
    )


@routes.post("/sources", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Add source", "Source added.", "url=URL")
async def allow(call: Call) -> StreamResponse:
    """Allow a URL prefix."""
    try:
        await source_content.allow(call.hub, call.origin, form_text(call, "url"))
    except Invalid as error:
        return await _page(call, form_errors.field_messages(error.errors))
    return pages.redirect(PATH)


@routes.post("/sources/remove", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Remove source", "Source removed.", "url=URL")
async def disallow(call: Call) -> StreamResponse:
    """Remove an allowed source."""
    location = sources.parse(form_text(call, "url")).location
    await call.hub.store.transact(sources.disallow, call.origin, location, call.now)
    return pages.redirect(PATH)


@routes.post("/sources/evict", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Evict source", "Removed from the cache.", "url=URL")
async def evict(call: Call) -> StreamResponse:
    """Delete the content at or below a URL."""
    await source_content.evict(call.hub, call.origin, form_text(call, "url"))
    return pages.redirect(PATH)
