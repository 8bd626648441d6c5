"""The operator's routes for the notice that every client prints."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.operations import notices
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.pipeline import (
    READ,
    WRITE,
    json_response,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec

routes = Routes(operator_pipeline)


def _shown(notice: notices.Notice | None) -> dict[str, str | None]:
    return {
        "text": notice.text if notice else None,
        "level": notice.level if notice else None,
    }


@routes.get("/notice", allow=READ)
async def show(call: Call) -> StreamResponse:
    """The current notice."""
    with call.hub.store.view() as view:
        return json_response(_shown(notices.current(view)))


@routes.put("/notice", allow=WRITE)
@Spec(body={"text": str, "level": str | None})
async def put(call: Call) -> StreamResponse:
    """Set the notice."""
    body = call.body
    notice = await call.hub.store.transact(
        notices.put, operator_origin(call), body.get("text"), body.get("level", "warn"), call.now
    )
    return json_response(_shown(notice))


@routes.delete("/notice", allow=WRITE)
async def clear(call: Call) -> StreamResponse:
    """Remove the notice."""
    await call.hub.store.transact(notices.clear, operator_origin(call), call.now)
    return json_response(_shown(None))
