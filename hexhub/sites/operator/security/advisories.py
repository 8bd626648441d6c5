"""The operator's routes for security advisories."""

from __future__ import annotations

import asyncio
from typing import Any

from cluster import View
from hexhub.actions.catalog import typed_packages
from hexhub.actions.projects.lock_reports import acceptance_json
from hexhub.actions.rules import advisory_effects
from hexhub.derived import table_scans
from hexhub.domain.accounts import organizations
from hexhub.domain.catalog import advisories, advisory_targets
from hexhub.domain.projects import accepted_advisories
from hexhub.errors import Invalid, Malformed
from hexhub.formats.advisories import osv
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Advisory
from hexhub.sites.operator.framework.paging import list_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Query, Spec

routes = Routes(operator_pipeline)

ACCEPTANCE = """{organization: str, project: str|null, advisory: str, reason: str,
    expires_on: str, expired: bool, accepted_by: str, accepted_at: time}"""


async def read_advisories(given: list[Any]) -> list[osv.Vulnerability]:
    """Parse OSV records. Raises Invalid."""
    try:
        return await asyncio.to_thread(lambda: [osv.read(value) for value in given])
    except Malformed as error:
        raise Invalid({"advisories": str(error)}) from None


@routes.post("/advisories", allow=WRITE)
@Spec(
    returns="""{read: int, changed: [str], warnings: {'*': str}, problems: [str],
    matched: {'*': [str]}, withdrawn: [str]}"""
)
async def put(call: Call, *, advisories_: list[Any], partial: bool | None) -> object:
    """Store the advisories in `advisories`: all of them, or none when one is invalid.

    `matched` has up to 100 known releases that each affects. With `partial`, a record changes only
    the packages that it names.
    """
    entries = await read_advisories(advisories_)
    changed, warnings = await call.hub.store.transact(
        advisories.put_and_explain,
        operator_origin(call),
        entries,
        call.now,
        call.hub.url,
        bool(partial),
    )
    ids = [each.id for each in entries]
    names = {one.package for each in entries for one in each.affected}
    missed = await _review(call, ids, names)
    # A search for close spellings reads every name, which each batch of a large file must not do.
    if missed and len(entries) < osv.BATCH_MAX:
        missed = await _review(call, list(missed), None)
    for id, warning in missed.items():
        warnings[id] = "; ".join(filter(None, (warnings.get(id), warning)))
    effects = await advisory_effects.describe(call.hub, ids)
    return {
        "read": len(entries),
        "changed": changed,
        "warnings": warnings,
        "problems": [f"{each.id}: {one}" for each in entries for one in each.problems],
        "matched": {id: found for id, found in effects.items() if found is not None},
        "withdrawn": [id for id, found in effects.items() if found is None],
    }


async def _review(call: Call, ids: list[str], only: set[str] | None) -> dict[str, str]:
    known = await typed_packages.upstream_names(call.hub, only)
    return await table_scans.read_in_thread(
        call.hub.store, advisory_targets.review, ids, known, only
    )


@routes.get("/advisories", allow=READ)
@Spec(
    returns="""[{id: str, summary: str, rating: str|null, packages: [str], withdrawn: bool,
    sources: [str]}]""",
    paginated=True,
)
async def index(call: Call) -> object:
    """Every stored advisory."""
    return list_page(call, await table_scans.read_in_thread(call.hub.store, _summarize))


def _summarize(view: View) -> list[dict[str, object]]:
    return [
        {
            "id": row.id,
            "summary": row.summary,
            "rating": row.cvss_rating,
            "packages": row.packages,
            "withdrawn": row.withdrawn_at is not None,
            "sources": sorted({each.source for each in row.migrated().statements}),
        }
        for row in view.scan(Advisory)
    ]


@routes.get("/accepted-advisories/{organization}", allow=READ)
@Spec(returns=[ACCEPTANCE], paginated=True)
async def list_accepted(call: Call, *, project: Query[str | None]) -> object:
    """The accepted advisories of an organization, or those that apply to its `project`."""
    with call.hub.store.view() as view:
        name = organizations.find(view, call.path["organization"]).name
        rows = accepted_advisories.of_organization(view, name)
    chosen = [row for row in rows if not project or row.project in ("", project)]
    return list_page(call, [acceptance_json(row, call.now) for row in chosen])


def _acceptance_key(call: Call) -> tuple[str, str, str]:
    return call.path["organization"], call.query.get("project", ""), call.path["advisory"]


@routes.put("/accepted-advisories/{organization}/{advisory}", allow=WRITE)
@Spec(returns=ACCEPTANCE, query={"project": str | None})
async def accept(call: Call, *, reason: str, expires_on: str | None) -> object:
    """Accept an advisory."""
    terms = (reason, expires_on)
    row = await call.hub.store.transact(
        accepted_advisories.accept, operator_origin(call), *_acceptance_key(call), *terms, call.now
    )
    return acceptance_json(row, call.now)


@routes.delete("/accepted-advisories/{organization}/{advisory}", allow=WRITE)
@Spec(returns="{revoked: str}", query={"project": str | None})
async def revoke(call: Call) -> object:
    """Revoke the acceptance of an advisory."""
    key = _acceptance_key(call)
    await call.hub.store.transact(accepted_advisories.revoke, operator_origin(call), *key, call.now)
    return {"revoked": call.path["advisory"]}
