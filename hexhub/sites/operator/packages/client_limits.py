"""The operator route that lists the releases that newer clients refuse to unpack."""

from __future__ import annotations

from hexhub.derived import table_scans
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.schema import Release
from hexhub.sites.operator.framework.pipeline import READ, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec

routes = Routes(operator_pipeline)


@routes.get("/packages/limits", allow=READ)
@Spec(returns="{releases: [{package: str, version: str, problem: str}], unchecked: int}")
async def list_exceeding(hub: Hub) -> object:
    """List the releases that newer Hex clients cannot unpack, unless they are retired.

    `unchecked` counts the releases whose tarballs the hub has not read yet.
    """
    found, unchecked = [], 0
    async for rows in table_scans.rows(hub.store, Release, pause_s=0):
        unchecked += sum(row.unpack_problem is None for row in rows)
        found += [
            {
                "package": f"{row.repository}/{row.package}",
                "version": row.version,
                "problem": row.unpack_problem,
            }
            for row in rows
            if row.unpack_problem and row.retirement is None
        ]
    return {"releases": found, "unchecked": unchecked}
