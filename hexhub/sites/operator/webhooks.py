"""Operator routes for the webhooks of the hub or of an organization (`?org=`)."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.core.audit import OPERATOR as BY_OPERATOR
from hexhub.domain.webhooks import webhooks as domain_webhooks
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Hook
from hexhub.sites.operator.pipeline import OPERATOR, json_response, operator_pipeline
from hexhub.sites.shared import webhooks

routes = Routes(operator_pipeline)


def _organization(call: Call) -> str:
    """Return the requested organization, or else the webhook's own. Empty means the hub."""
    named, id = str(call.query.get("org", "")), call.path.get("id")
    if named or id is None:
        return named
    with call.hub.store.view() as view:
        return next((row.organization for row in view.scan(Hook) if row.id == id), named)


@routes.get("/hooks", allow=OPERATOR)
async def index(call: Call) -> StreamResponse:
    """The webhooks, oldest first."""
    with call.hub.store.view() as view:
        return json_response(
            [webhooks.serialize(row) for row in domain_webhooks.all_of(view, _organization(call))]
        )


@routes.post("/hooks", allow=OPERATOR)
async def add(call: Call) -> StreamResponse:
    """Create a webhook. Only this response contains its secret."""
    given = call.body
    row, secret = await webhooks.add(
        call,
        BY_OPERATOR,
        _organization(call),
        given.get("url"),
        given.get("format"),
        given.get("events"),
    )
    return json_response(webhooks.serialize(row) | {"secret": secret}, 201)


@routes.post("/hooks/{id}/active", allow=OPERATOR)
async def switch(call: Call) -> StreamResponse:
    """Enable or disable a webhook."""
    where, id, active = _organization(call), call.path["id"], call.body.get("active")
    row = await call.hub.store.transact(
        domain_webhooks.change, BY_OPERATOR, where, id, call.now, active=active
    )
    return json_response(webhooks.serialize(row))


@routes.post("/hooks/{id}/secret", allow=OPERATOR)
async def new_secret(call: Call) -> StreamResponse:
    """Rotate the secret. Deliveries carry both signatures for one day."""
    row, secret = await webhooks.rotate_secret(
        call, BY_OPERATOR, _organization(call), call.path["id"]
    )
    return json_response(webhooks.serialize(row) | {"secret": secret})


@routes.delete("/hooks/{id}", allow=OPERATOR)
async def remove(call: Call) -> StreamResponse:
    """Remove a webhook."""
    where, id = _organization(call), call.path["id"]
    await call.hub.store.transact(domain_webhooks.remove, BY_OPERATOR, where, id, call.now)
    return json_response({"id": id})


@routes.post("/hooks/{id}/test", allow=OPERATOR)
async def test(call: Call) -> StreamResponse:
    """Send a test event."""
    where, id = _organization(call), call.path["id"]
    row = await call.hub.store.transact(
        domain_webhooks.queue_test_event, BY_OPERATOR, where, id, call.now
    )
    return json_response(webhooks.serialize_delivery(row), 202)


@routes.get("/hooks/{id}/deliveries", allow=OPERATOR)
async def deliveries(call: Call) -> StreamResponse:
    """List recent and pending deliveries, newest first."""
    with call.hub.store.view() as view:
        rows = domain_webhooks.deliveries(
            view, domain_webhooks.find(view, _organization(call), call.path["id"])
        )
    return json_response([webhooks.serialize_delivery(row) for row in rows])


@routes.post("/hooks/{id}/deliveries/{delivery}/redeliver", allow=OPERATOR)
async def redeliver(call: Call) -> StreamResponse:
    """Send an event again, with the same id."""
    where, path = _organization(call), call.path
    row = await call.hub.store.transact(
        domain_webhooks.redeliver, BY_OPERATOR, where, path["id"], path["delivery"], call.now
    )
    return json_response(webhooks.serialize_delivery(row), 202)
