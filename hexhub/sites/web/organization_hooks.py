"""The webhooks of an organization, for its administrators."""

from __future__ import annotations

from functools import partial

from aiohttp.web import StreamResponse

from hexhub.domain import organizations, permissions
from hexhub.errors import Forbidden, NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Organization
from hexhub.sites.web import organization_head, pages, webhooks
from hexhub.sites.web.account import CONFIRMED, PERSON, forms

routes = Routes(forms)


def administered(call: Call) -> Organization:
    """Return the organization. Raises NotFound for non-members and Forbidden for non-admins."""
    name = call.path["name"].lower()
    with call.hub.store.view() as view:
        if not permissions.has_role(view, call.actor, name, "read"):
            raise NotFound
        if not permissions.has_role(view, call.actor, name, "admin"):
            raise Forbidden("Only administrators of the organization can view this page.")
        return organizations.find(view, name)


async def _page(call: Call, found: Organization) -> webhooks.Page:
    head = await organization_head.values(call, found)
    return partial(pages.page, "organization_hooks.html", **head)


@routes.get("/orgs/{name}/hooks", allow=PERSON)
async def index(call: Call) -> StreamResponse:
    """List the webhooks, with the form to add one."""
    found = administered(call)
    return webhooks.overview(call, found.name, await _page(call, found))


@routes.post("/orgs/{name}/hooks", allow=CONFIRMED)
async def add(call: Call) -> StreamResponse:
    """Create a webhook."""
    found = administered(call)
    return await webhooks.add(call, found.name, await _page(call, found))


@routes.get("/orgs/{name}/hooks/{id}", allow=PERSON)
async def show(call: Call) -> StreamResponse:
    """Show a webhook and its recent deliveries."""
    found = administered(call)
    return webhooks.detail(call, found.name, await _page(call, found))


@routes.post("/orgs/{name}/hooks/{id}", allow=CONFIRMED)
async def act(call: Call) -> StreamResponse:
    """Test, enable, disable or remove a webhook, rotate its secret, or redeliver an event."""
    found = administered(call)
    return await webhooks.act(call, found.name, await _page(call, found))
