"""Exports the audit log, in order and with its hash chain."""

from __future__ import annotations

from datetime import UTC, datetime
from itertools import islice

from aiohttp.web import StreamResponse

from cluster import View
from hexhub.derived import table_scans
from hexhub.domain.core import audit
from hexhub.errors import BadRequest
from hexhub.http import parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.pipeline import (
    READ,
    json_response,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec
from hexhub.tasks import audit_chain

routes = Routes(operator_pipeline)

LINES_MAX = 500
PLACE_DIGITS_MAX = 12


@routes.get("/audit", allow=READ)
@Spec(query={"since": str | None, "after": str | None, "standard_names": bool})
async def export(call: Call) -> StreamResponse:
    """Up to 500 records after the position `after`, not older than `since`.

    `standard_names` adds `position`, `timestamp` and `actor` beside `place`, `moment` and `by`.
    The hash does not cover the added fields.
    """
    store = call.hub.store
    await audit_chain.seal_waiting(store)
    since, after = _moment(call.query.get("since")), _place(call.query.get("after"))
    standard = parameters.flag(call, "standard_names")

    def read(view: View) -> list[audit.Params]:
        found = audit.chain(view, after=after, since=since)
        records = [audit.export_record(row) for row in islice(found, LINES_MAX)]
        return [each | audit.standard_fields(each) for each in records] if standard else records

    return json_response(await table_scans.read_in_thread(store, read))  # `since` may skip years


def _moment(text: str | None) -> datetime | None:
    if not text:
        return None
    try:
        moment = datetime.fromisoformat(text)
        return moment.astimezone(UTC) if moment.tzinfo else moment.replace(tzinfo=UTC)
    except (ValueError, OverflowError):
        raise BadRequest("since: must be an ISO 8601 date or time, such as 2026-01-31") from None


def _place(text: str | None) -> int:
    if text and not (text.isascii() and text.isdigit() and len(text) <= PLACE_DIGITS_MAX):
        raise BadRequest("after: must be the `place` of a record")
    return int(text or 0)
