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
from hexhub.sites.operator.pipeline import (
    READ,
    WRITE,
    json_response,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec
from hexhub.sites.shared.retention import put_policy
from hexhub.tasks import retention as retention_task

routes = Routes(operator_pipeline)


def _place(call: Call) -> tuple[str, str]:
    """`acme` or `acme/core`, as two names."""
    return call.path["repository"], str(call.query.get("package") or "")


@routes.get("/retention", allow=READ)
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
@Spec(query={"package": str | None})
async def show(call: Call) -> StreamResponse:
    """Return the effective policy and the versions that it would delete now."""
    store, (repository, package) = call.hub.store, _place(call)
    with store.view() as view:
        retention.require_manager(view, operator_origin(call), repository, package)
        row = retention.effective(view, repository, package)
        effective = retention.describe(view, repository, package)
    going = {}
    if row is not None:
        going = await retention_task.preview(
            store, msgspec.structs.replace(row, package=package), call.now
        )
    return json_response({"effective": effective, "going": going})


@routes.put("/retention/{repository}", allow=WRITE)
@Spec(
    body={"keep": int | None, "keep_days": int | None, "only": str | None, "dry_run": bool},
    query={"package": str | None},
    checks_unknown_fields=True,
)
async def put(call: Call) -> StreamResponse:
    """Set the policy, or with `dry_run` only preview it."""
    return json_response(await put_policy(call, operator_origin(call), *_place(call)))


@routes.delete("/retention/{repository}", allow=WRITE)
@Spec(query={"package": str | None})
async def remove(call: Call) -> StreamResponse:
    """Remove the policy, and return the one that applies instead."""
    where = _place(call)
    await call.hub.store.transact(retention.remove, operator_origin(call), *where, call.now)
    with call.hub.store.view() as view:
        effective = retention.describe(view, *where)
    return json_response(
        {"repository": where[0], "package": where[1] or None, "effective": effective}
    )


@routes.post("/retention/{repository}/run", allow=WRITE)
@Spec(query={"package": str | None}, audit=True)
async def run(call: Call) -> StreamResponse:
    """Run a retention policy now, and report the releases that it expired."""
    store, where = call.hub.store, _place(call)
    with store.view() as view:
        row = retention.find(view, *where)
    operations = call.hub.jobs.operations
    expired = await retention_task.apply(operations, row, call.now, operator_origin(call))
    return json_response({"gone": expired})


@routes.post("/retention/{repository}/restore", allow=WRITE)
@Spec(body={"version": str}, query={"package": str})
async def restore(call: Call) -> StreamResponse:
    """Restore a release that a retention policy deleted."""
    where, version = _place(call), str(call.body.get("version"))
    await call.hub.store.transact(
        retention.restore,
        operator_origin(call),
        *where,
        version,
        call.hub.admission_settings,
        call.now,
    )
    return json_response({"repository": where[0], "package": where[1], "version": version})
