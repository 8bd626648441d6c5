"""The operator's routes for retention policies."""

from __future__ import annotations

import msgspec
from aiohttp.web import StreamResponse

from cluster import View
from hexhub.derived import table_scans
from hexhub.domain.lifecycle import retention
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import ExpiredRelease, Retention
from hexhub.services.retention import retention as retention_task
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec, json_response
from hexhub.sites.shared.publishing.retention import put_policy

routes = Routes(operator_pipeline)

RETENTION = "{keep: int, keep_days: int, only: str}"
EFFECTIVE = "{rules: object|null, origin: str|null, summary: str}"


def _place(call: Call) -> tuple[str, str]:
    """`acme` or `acme/core`, as two names."""
    return call.path["repository"], str(call.query.get("package") or "")


@routes.get("/retention", allow=READ)
@Spec(
    returns=(
        "{restorable: [{repository: str, package: str, version: str, until: time}]}",
        {"rules": [(RETENTION, "{repository: str, package: str|null, ran_at: time|null}")]},
    )
)
async def index(call: Call) -> StreamResponse:
    """List every policy and every restorable release."""
    return await table_scans.read_in_thread(call.hub.store, _index)


def _index(view: View) -> StreamResponse:
    return json_response(
        {
            "rules": [
                {"repository": row.repository, "package": row.package or None, "ran_at": row.ran_at}
                | retention.serialize(row)
                for row in view.scan(Retention)
            ],
            "restorable": [
                {
                    "repository": row.repository,
                    "package": row.package,
                    "version": row.version,
                    "until": row.expired_at + retention.RESTORABLE_FOR,
                }
                for row in view.scan(ExpiredRelease)
            ],
        }
    )


@routes.get("/retention/{repository}", allow=READ)
@Spec(
    job="retention show",
    returns={"effective": EFFECTIVE, "expiring": "{'*': [str]}"},
    query={"package": str | None},
)
async def show(call: Call) -> object:
    """Return the effective policy and the versions that it would delete now."""
    store, (repository, package) = call.hub.store, _place(call)
    with store.view() as view:
        retention.require_manager(view, operator_origin(call), repository, package)
        row = retention.effective(view, repository, package)
        effective = retention.describe(view, repository, package)
    expiring = {}
    if row is not None:
        expiring = await retention_task.preview(
            store, msgspec.structs.replace(row, package=package), call.now
        )
    return {"effective": effective, "expiring": expiring}


@routes.put("/retention/{repository}", allow=WRITE)
@Spec(
    job="retention set",
    returns={"rules": RETENTION, "expiring": "{'*': [str]}"},
    body={"keep": int | None, "keep_days": int | None, "only": str | None, "dry_run": bool},
    query={"package": str | None},
    checks_unknown_fields=True,
)
async def put(call: Call) -> object:
    """Set the policy, or with `dry_run` only preview it."""
    return await put_policy(call, operator_origin(call), *_place(call))


@routes.delete("/retention/{repository}", allow=WRITE)
@Spec(
    returns={"repository": "str", "package": "str|null", "effective": EFFECTIVE},
    query={"package": str | None},
)
async def remove(call: Call) -> object:
    """Remove the policy, and return the one that applies instead."""
    where = _place(call)
    await call.hub.store.transact(retention.remove, operator_origin(call), *where, call.now)
    with call.hub.store.view() as view:
        effective = retention.describe(view, *where)
    return {"repository": where[0], "package": where[1] or None, "effective": effective}


@routes.post("/retention/{repository}/run", allow=WRITE)
@Spec(
    job="retention run",
    stoppable=True,
    returns="{deleted: {'*': [str]}}",
    query={"package": str | None},
    audit=True,
)
async def run(call: Call) -> object:
    """Run a retention policy now, and report the releases that it expired."""
    store, where = call.hub.store, _place(call)
    with store.view() as view:
        row = retention.find(view, *where)
    operations = call.hub.jobs.operations
    expired = await retention_task.apply(operations, row, call.now, operator_origin(call))
    return {"deleted": expired}


@routes.post("/retention/{repository}/restore", allow=WRITE)
@Spec(returns="{repository: str, package: str, version: str}", query={"package": str})
async def restore(call: Call, *, version: str) -> object:
    """Restore a release that a retention policy deleted."""
    where = _place(call)
    await call.hub.store.transact(
        retention.restore,
        operator_origin(call),
        *where,
        version,
        call.hub.admission_settings,
        call.now,
    )
    return {"repository": where[0], "package": where[1], "version": version}
