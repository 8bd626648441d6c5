"""The access review of one user."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.shared.accounts import access_review
from hexhub.sites.web.admin import pipeline

routes = Routes(pipeline.administration)


@routes.get("/users/{who}/access", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """Show a user's access and the grants that they created."""
    return pipeline.page(
        "user_access.html", report=await access_review.of_user(call, call.path["who"])
    )
