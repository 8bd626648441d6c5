"""Operator routes for the webhooks of the hub or of an organization (`?org=`)."""

from __future__ import annotations

from functools import partial

from hexhub.domain.webhooks import webhooks as domain_webhooks
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Hook
from hexhub.sites.operator.framework.paging import list_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Query, Spec, rename
from hexhub.sites.shared.administration import webhooks

routes = Routes(operator_pipeline)

HOOK = """{id: str, url: str, format: str, events: [str], active: bool,
    disabled_reason: str|null, created_by: str, inserted_at: time, updated_at: time}"""
DELIVERY = """{id: str, event: str, state: str, attempts: int, status: int|null,
    duration_ms: int, response_body: str, error: str|null,
    next_attempt_at: time|null, inserted_at: time,
    last_attempt_at: time|null}"""
_standard = partial(
    rename,
    address="url",
    off_because="disabled_reason",
    answer="response_body",
    next_try_at="next_attempt_at",
    tried_at="last_attempt_at",
)


def _serialize(row: Hook) -> dict[str, object]:
    return _standard(webhooks.serialize(row))


def _organization(call: Call) -> str:
    """Return the requested organization, or else the webhook's own. Empty means the hub."""
    named, id = str(call.query.get("org", "")), call.path.get("id")
    if named or id is None:
        return named
    with call.hub.store.view() as view:
        return next((row.organization for row in view.scan(Hook) if row.id == id), named)


@routes.get("/hooks", allow=READ)
@Spec(returns=[HOOK], query={"org": str | None}, paginated=True)
async def index(call: Call) -> object:
    """The webhooks, oldest first."""
    with call.hub.store.view() as view:
        return list_page(call, domain_webhooks.all_of(view, _organization(call)), _serialize)


@routes.post("/hooks", allow=WRITE)
@Spec(
    returns=(HOOK, "{secret: str}"),
    body={"url": str, "format": str | None, "events": list[str] | None},
    status=201,
)
async def add(call: Call, *, org: Query[str | None]) -> object:
    """Create a webhook. Only this response contains its secret."""
    return _standard(await webhooks.add_from_body(call, operator_origin(call), org or ""))


@routes.post("/hooks/{id}/active", allow=WRITE)
@Spec(returns=HOOK, query={"org": str | None}, may_be_empty=("org",))
async def switch(call: Call, *, active: bool | None) -> object:
    """Enable or disable a webhook."""
    where, id = _organization(call), call.path["id"]
    row = await call.hub.store.transact(
        domain_webhooks.change, operator_origin(call), where, id, call.now, active=active
    )
    return _serialize(row)


@routes.post("/hooks/{id}/secret", allow=WRITE)
@Spec(returns=(HOOK, "{secret: str}"), query={"org": str | None}, may_be_empty=("org",))
async def new_secret(call: Call) -> object:
    """Rotate the secret. Deliveries carry both signatures for one day."""
    row, secret = await webhooks.rotate_secret(
        call, operator_origin(call), _organization(call), call.path["id"]
    )
    return _serialize(row) | {"secret": secret}


@routes.delete("/hooks/{id}", allow=WRITE)
@Spec(returns="{id: str}", query={"org": str | None}, may_be_empty=("org",))
async def remove(call: Call) -> object:
    """Remove a webhook."""
    where, id = _organization(call), call.path["id"]
    await call.hub.store.transact(
        domain_webhooks.remove, operator_origin(call), where, id, call.now
    )
    return {"id": id}


@routes.post("/hooks/{id}/test", allow=WRITE)
@Spec(returns=DELIVERY, query={"org": str | None}, status=202, may_be_empty=("org",))
async def test(call: Call) -> object:
    """Send a test event."""
    return _standard(await webhooks.send_test(call, operator_origin(call), _organization(call)))


@routes.get("/hooks/{id}/deliveries", allow=WRITE)
@Spec(returns=[DELIVERY], query={"org": str | None}, paginated=True)
async def deliveries(call: Call) -> object:
    """List recent and pending deliveries, newest first."""
    return list_page(call, webhooks.list_deliveries(call, _organization(call)), _standard)


@routes.post("/hooks/{id}/deliveries/{delivery}/redeliver", allow=WRITE)
@Spec(returns=DELIVERY, query={"org": str | None}, status=202, may_be_empty=("org",))
async def redeliver(call: Call) -> object:
    """Send an event again, with the same id."""
    return _standard(await webhooks.redeliver(call, operator_origin(call), _organization(call)))
