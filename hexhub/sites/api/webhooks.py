"""Webhooks of an organization, for its administrators."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.webhooks import webhooks as domain_webhooks
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.api import access
from hexhub.sites.api.pipeline import api, organization
from hexhub.sites.shared.administration import webhooks

routes = Routes(api)

PATH = "/orgs/{organization}/hooks"


def _organization(call: Call) -> str:
    """Return the organization in the path, which the caller must administer."""
    with call.hub.store.view() as view:
        return organization(view, call, "admin").name


@routes.get(PATH, allow=access.ORGANIZATION_ADMIN)
async def index(call: Call) -> StreamResponse:
    """List webhooks, oldest first."""
    with call.hub.store.view() as view:
        rows = domain_webhooks.all_of(view, organization(view, call, "admin").name)
    return responses.resource(call, [webhooks.serialize(row) for row in rows])


@routes.post(PATH, allow=access.ORGANIZATION_ADMIN)
async def add(call: Call) -> StreamResponse:
    """Create a webhook. Only this response contains its secret."""
    name = _organization(call)
    value = await webhooks.add_from_body(call, call.origin, name)
    location = f"/api/orgs/{name}/hooks/{value['id']}"
    return responses.resource(call, value, status=201, location=location)


@routes.get(PATH + "/{id}", allow=access.ORGANIZATION_ADMIN)
async def show(call: Call) -> StreamResponse:
    """Return a webhook."""
    with call.hub.store.view() as view:
        row = domain_webhooks.find(view, organization(view, call, "admin").name, call.path["id"])
    return responses.resource(call, webhooks.serialize(row))


@routes.add("PATCH", PATH + "/{id}", allow=access.ORGANIZATION_ADMIN)
async def change(call: Call) -> StreamResponse:
    """Update `events` and `active`. With `new_secret`, rotate the secret and return it."""
    name = _organization(call)
    given, id = call.body, call.path["id"]
    row = await call.hub.store.transact(
        domain_webhooks.change,
        call.origin,
        name,
        id,
        call.now,
        kinds=given.get("events"),
        active=given.get("active"),
    )
    if given.get("new_secret") is not True:
        return responses.resource(call, webhooks.serialize(row))
    row, secret = await webhooks.rotate_secret(call, call.origin, name, id)
    return responses.resource(call, webhooks.serialize(row) | {"secret": secret})


@routes.delete(PATH + "/{id}", allow=access.ORGANIZATION_ADMIN)
async def remove(call: Call) -> StreamResponse:
    """Remove a webhook."""
    name = _organization(call)
    await call.hub.store.transact(
        domain_webhooks.remove, call.origin, name, call.path["id"], call.now
    )
    return responses.empty()


@routes.post(PATH + "/{id}/test", allow=access.ORGANIZATION_ADMIN)
async def test(call: Call) -> StreamResponse:
    """Queue a test event. Its result appears in the delivery history."""
    value = await webhooks.send_test(call, call.origin, _organization(call))
    return responses.resource(call, value, status=202)


@routes.get(PATH + "/{id}/deliveries", allow=access.ORGANIZATION_ADMIN)
async def deliveries(call: Call) -> StreamResponse:
    """List recent and pending deliveries, newest first."""
    return responses.resource(call, webhooks.list_deliveries(call, _organization(call)))


@routes.post(PATH + "/{id}/deliveries/{delivery}/redeliver", allow=access.ORGANIZATION_ADMIN)
async def redeliver(call: Call) -> StreamResponse:
    """Send an event again, with the same id."""
    value = await webhooks.redeliver(call, call.origin, _organization(call))
    return responses.resource(call, value, status=202)
