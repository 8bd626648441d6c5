"""The operator's routes for the announcement, which the admin API calls a notice."""

from __future__ import annotations

from hexhub.domain.operations import announcements
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec

routes = Routes(operator_pipeline)


def _shown(found: announcements.Announcement | None) -> dict[str, str | None]:
    return {"text": found.text if found else None, "level": found.level if found else None}


@routes.get("/notice", allow=READ)
@Spec(returns="{text: str|null, level: str|null}")
async def show(call: Call) -> object:
    """The current notice."""
    with call.hub.store.view() as view:
        return _shown(announcements.current(view))


@routes.put("/notice", allow=WRITE)
@Spec(returns="{text: str, level: str}")
async def put(call: Call, *, text: str, level: str | None) -> object:
    """Set the notice."""
    found = await call.hub.store.transact(
        announcements.put, operator_origin(call), text, "warn" if level is None else level, call.now
    )
    return _shown(found)


@routes.delete("/notice", allow=WRITE)
@Spec(returns="{text: str|null, level: str|null}")
async def clear(call: Call) -> object:
    """Remove the notice."""
    await call.hub.store.transact(announcements.clear, operator_origin(call), call.now)
    return _shown(None)
