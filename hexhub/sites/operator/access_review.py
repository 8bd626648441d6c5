"""Access reviews for `hexhub user access` and `hexhub doctor`."""

from __future__ import annotations

from dataclasses import asdict

from aiohttp.web import StreamResponse

from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.pipeline import OPERATOR, json_response, operator_pipeline
from hexhub.sites.shared import access_review

routes = Routes(operator_pipeline)


@routes.get("/users/{name}/access", allow=OPERATOR)
async def user_access(call: Call) -> StreamResponse:
    """Everything that a user can reach or has granted."""
    return json_response(await access_review.of_user(call, call.path["name"]))


@routes.get("/grants/review", allow=OPERATOR)
async def grants_to_review(call: Call) -> StreamResponse:
    """List the keys and other grants that their creator is no longer permitted to create."""
    found = await access_review.concerns(call)
    return json_response([asdict(each.grant) | {"reason": each.reason} for each in found])
