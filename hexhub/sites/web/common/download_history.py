"""The download history page and its CSV export. Release pages and key lists link to it."""

from __future__ import annotations

from codecs import BOM_UTF8
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import fields
from functools import partial
from urllib.parse import urlencode

from aiohttp.web import StreamResponse

from hexhub.actions.catalog import download_history
from hexhub.domain.catalog.download_history_search import Filter, Page
from hexhub.errors import BadRequest, NotFound
from hexhub.formats.repository.download_events import HistoryEntry
from hexhub.formats.text.spreadsheet import csv_line
from hexhub.http.blobs import Streamed
from hexhub.http.call import Call
from hexhub.sites.web.common import pages


async def respond(
    call: Call, render: Callable[..., StreamResponse], *, hub_wide: bool
) -> StreamResponse:
    """Render a page of the downloads that match the request's filter, or export them all."""
    values = {field.name: call.query.get(field.name, "").strip() for field in fields(Filter)}
    wanted = Filter(**values)
    read_page = partial(
        download_history.read_page, call.hub, call.viewer, wanted, hub_wide=hub_wide
    )
    try:
        page = await read_page(call.query.get("after", ""))
    except (BadRequest, NotFound) as error:
        return render(status=422, wanted=wanted, results=None, problem=str(error))
    if call.query.get("export") == "csv":
        headers = {
            "Content-Type": "text/csv; charset=utf-8",
            "Content-Disposition": f'attachment; filename="downloads-{call.now.date()}.csv"',
        }
        return Streamed(200, pages.HEADERS | headers, _export(page, read_page))
    next_query = urlencode({**values, "after": page.next}) if page.next else None
    return render(wanted=wanted, results=page, next_query=next_query)


async def _export(page: Page, read_page: Callable[[str], Awaitable[Page]]) -> AsyncIterator[bytes]:
    yield BOM_UTF8 + csv_line(HistoryEntry._fields)  # Excel needs the mark to detect UTF-8
    while True:
        if page.entries:
            yield b"".join(map(csv_line, page.entries))
        if page.next is None:
            return
        page = await read_page(page.next)
