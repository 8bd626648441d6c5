"""Exports the audit log, in order and with its hash chain."""

from __future__ import annotations

from datetime import datetime
from itertools import islice

from cluster import View
from hexhub.derived import table_scans
from hexhub.domain.core import audit
from hexhub.errors import BadRequest
from hexhub.formats.text.times import parse_utc
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.services.integrity import audit_chain
from hexhub.sites.operator.framework.pipeline import READ, operator_pipeline
from hexhub.sites.operator.framework.specs import Query, Spec

routes = Routes(operator_pipeline)

LINES_MAX = 500
PLACE_DIGITS_MAX = 12


@routes.get("/audit", allow=READ)
@Spec(
    job="audit export",
    returns="""[{place: int, previous: str|null, moment: time, by: str, n: str, action: str,
    params: object, user: str|null, organization: str|null, package: str|null, key: str|null,
    ip: str, user_agent: str, hash: str|null, position~: int, timestamp~: time, actor~: str,
    credential~: str, key_name~: str}]""",
)
async def export(
    call: Call, *, since: Query[str | None], after: Query[str | None], standard_names: Query[bool]
) -> object:
    """Up to 500 records after the position `after`, not older than `since`.

    `standard_names` adds `position`, `timestamp` and `actor` beside `place`, `moment` and `by`.
    The hash does not cover the added fields.
    """
    store = call.hub.store
    await audit_chain.seal_waiting(store)
    start, place = _moment(since), _place(after)

    def read(view: View) -> list[audit.Params]:
        found = audit.chain(view, after=place, since=start)
        records = [audit.export_record(row) for row in islice(found, LINES_MAX)]
        if standard_names:
            return [each | audit.standard_fields(each) for each in records]
        return records

    return await table_scans.read_in_thread(store, read)  # `since` may skip years


def _moment(text: str | None) -> datetime | None:
    if not text:
        return None
    try:
        return parse_utc(text)
    except ValueError:
        raise BadRequest("since: must be an ISO 8601 date or time, such as 2026-01-31") from None


def _place(text: str | None) -> int:
    if text and not (text.isascii() and text.isdigit() and len(text) <= PLACE_DIGITS_MAX):
        raise BadRequest("after: must be the `place` of a record")
    return int(text or 0)
