"""The operator's routes for quotas of repositories."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.catalog import quotas
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Quota
from hexhub.sites.operator.paging import list_response
from hexhub.sites.operator.pipeline import (
    READ,
    WRITE,
    json_response,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec

routes = Routes(operator_pipeline)


def _shown(quota: Quota) -> dict[str, object]:
    return {
        "repository": quota.repository,
        "bytes": quota.bytes,
        "used_bytes": quota.used_bytes,
        "packages": quota.packages,
        "used_packages": quota.used_packages,
        "updated_at": quota.updated_at,
    }


@routes.get("/quotas", allow=READ)
@Spec(paginated=True)
async def list_all(call: Call) -> StreamResponse:
    """Every repository that has a quota."""
    with call.hub.store.view() as view:
        return list_response(call, view.scan(Quota), _shown)


@routes.put("/quotas/{repository}", allow=WRITE)
@Spec(body={"bytes": int | None, "packages": int | None})
async def put(call: Call) -> StreamResponse:
    """Limit `bytes` and `packages` of a repository; null for no limit."""
    quota = await call.hub.store.transact_in_thread(
        quotas.put,
        operator_origin(call),
        call.path["repository"],
        call.body.get("bytes"),
        call.body.get("packages"),
        call.now,
    )
    return json_response(_shown(quota))


@routes.delete("/quotas/{repository}", allow=WRITE)
async def remove(call: Call) -> StreamResponse:
    """Remove the limits."""
    repository = call.path["repository"]
    await call.hub.store.transact(quotas.remove, operator_origin(call), repository, call.now)
    return json_response({"repository": repository})
