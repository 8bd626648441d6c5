"""Access reviews for `hexhub user access` and `hexhub doctor`."""

from __future__ import annotations

from dataclasses import asdict

from aiohttp.web import StreamResponse

from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.paging import list_response
from hexhub.sites.operator.pipeline import (
    READ,
    json_response,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec
from hexhub.sites.shared import access_review

routes = Routes(operator_pipeline)


@routes.get("/users/{name}/access", allow=READ)
async def user_access(call: Call) -> StreamResponse:
    """Everything that a user can reach or has granted."""
    return json_response(await access_review.of_user(call, call.path["name"]))


@routes.get("/packages/review", allow=READ)
@Spec(paginated=True)
async def packages_to_review(call: Call) -> StreamResponse:
    """List each organization's public packages, their rules and their non-member owners."""
    return list_response(call, await access_review.of_public_packages(call))


@routes.get("/grants/review", allow=READ)
@Spec(paginated=True)
async def grants_to_review(call: Call) -> StreamResponse:
    """List the keys and other grants that their creator is no longer permitted to create."""
    found = await access_review.concerns(call)
    return list_response(call, [asdict(each.grant) | {"reason": each.reason} for each in found])
