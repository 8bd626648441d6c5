"""Operator routes that transfer an upstream's imported advisories with a mirror export."""

from __future__ import annotations

from itertools import chain
from typing import Any

from hexhub.derived import table_scans, time_slices
from hexhub.domain.catalog import advisory_export, advisory_import
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Advisory, UpstreamRemoval
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Scope, Spec
from hexhub.sites.operator.mirroring.mirror import UPSTREAM, require_mirror
from hexhub.sites.operator.security.advisories import read_advisories

routes = Routes(operator_pipeline)


@routes.get("/mirror/advisories", allow=READ)
@Spec(scope=Scope.NODE_STATE, returns="{advisories: [object]}", query=UPSTREAM)
async def export_advisories(call: Call) -> object:
    """Export the imported advisories about an upstream's packages, as OSV records."""
    mirror = require_mirror(call)
    upstream, rows = mirror.upstream.name, await table_scans.collect_rows(call.hub.store, Advisory)
    names = {name for row in rows for name in advisory_export.named_packages(row, upstream)}
    if mirror.is_public:
        # A record that omits the repository of a private package is stored as a public one.
        listed = await mirror.names.cached_names() or {}
        # A removed package's tarballs are retained, so its advisories still matter.
        removals = await table_scans.collect_rows(call.hub.store, UpstreamRemoval)
        removed = {row.package for row in removals if row.upstream == upstream}
        names = {
            name for name in names if name in listed or name in removed or mirror.cached.entry(name)
        }
        names -= mirror.names.withheld_among(names)
    records = await time_slices.gather(advisory_export.to_osv(row, upstream, names) for row in rows)
    withdrawals = filter(None, map(advisory_export.unattached_withdrawal, rows))
    return {"advisories": [*chain.from_iterable(records), *withdrawals]}


@routes.post("/mirror/advisories", allow=WRITE)
@Spec(
    idempotent=True, returns="{read: int, changed: [str], differences: {'*': str}}", query=UPSTREAM
)
async def import_advisories(call: Call, *, advisories_: list[Any]) -> object:
    """Import exported advisories for an upstream. Entries of other repositories are retained."""
    upstream, entries = require_mirror(call).upstream.name, await read_advisories(advisories_)
    changed, differences = await call.hub.store.transact(
        advisory_import.apply_to_upstream, operator_origin(call), upstream, entries, call.now
    )
    return {"read": len(entries), "changed": changed, "differences": differences}
