"""The operator's routes for security advisories."""

from __future__ import annotations

import asyncio

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import organizations
from hexhub.domain.catalog import advisories
from hexhub.domain.projects import accepted_advisories
from hexhub.errors import Invalid, Malformed
from hexhub.formats import osv
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.paging import list_response
from hexhub.sites.operator.pipeline import (
    READ,
    WRITE,
    json_response,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec
from hexhub.sites.shared.lock_reports import acceptance_json

routes = Routes(operator_pipeline)


async def read_advisories(call: Call) -> list[osv.Vulnerability]:
    """Parse `advisories` in the request body. Raises Invalid."""
    given = call.body.get("advisories")
    if not isinstance(given, list):
        raise Invalid({"advisories": "must be a list of OSV objects"})
    try:
        return await asyncio.to_thread(lambda: [osv.read(value) for value in given])
    except Malformed as error:
        raise Invalid({"advisories": str(error)}) from None


@routes.post("/advisories", allow=WRITE)
@Spec(body={"advisories": list})
async def put(call: Call) -> StreamResponse:
    """Store the advisories in `advisories`: all of them, or none when one is invalid."""
    entries = await read_advisories(call)
    changed = await call.hub.store.transact(
        advisories.put, operator_origin(call), entries, call.now, call.hub.url
    )
    return json_response({"read": len(entries), "changed": changed})


@routes.get("/advisories", allow=READ)
@Spec(paginated=True)
async def index(call: Call) -> StreamResponse:
    """Every stored advisory."""
    with call.hub.store.view() as view:
        return list_response(
            call,
            [
                {
                    "id": row.id,
                    "summary": row.summary,
                    "rating": row.cvss_rating,
                    "packages": row.packages,
                    "withdrawn": row.withdrawn_at is not None,
                }
                for row in advisories.list_all(view)
            ],
        )


@routes.get("/accepted-advisories/{organization}", allow=READ)
@Spec(query={"project": str | None}, paginated=True)
async def list_accepted(call: Call) -> StreamResponse:
    """The accepted advisories of an organization, or those that apply to its `project`."""
    project = call.query.get("project")
    with call.hub.store.view() as view:
        name = organizations.find(view, call.path["organization"]).name
        rows = accepted_advisories.of_organization(view, name)
    chosen = [row for row in rows if not project or row.project in ("", project)]
    return list_response(call, [acceptance_json(row, call.now) for row in chosen])


def _acceptance_key(call: Call) -> tuple[str, str, str]:
    return call.path["organization"], call.query.get("project", ""), call.path["advisory"]


@routes.put("/accepted-advisories/{organization}/{advisory}", allow=WRITE)
@Spec(body={"reason": str, "expires_on": str | None}, query={"project": str | None})
async def accept(call: Call) -> StreamResponse:
    """Accept an advisory."""
    terms = (call.body.get("reason"), call.body.get("expires_on"))
    row = await call.hub.store.transact(
        accepted_advisories.accept, operator_origin(call), *_acceptance_key(call), *terms, call.now
    )
    return json_response(acceptance_json(row, call.now))


@routes.delete("/accepted-advisories/{organization}/{advisory}", allow=WRITE)
@Spec(query={"project": str | None})
async def revoke(call: Call) -> StreamResponse:
    """Revoke the acceptance of an advisory."""
    key = _acceptance_key(call)
    await call.hub.store.transact(accepted_advisories.revoke, operator_origin(call), *key, call.now)
    return json_response({"revoked": call.path["advisory"]})
