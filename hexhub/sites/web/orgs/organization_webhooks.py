"""The webhooks of an organization, for its administrators."""

from __future__ import annotations

from functools import partial

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import organizations, permissions
from hexhub.errors import Forbidden, NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Organization
from hexhub.sites.web.common import pages, webhooks
from hexhub.sites.web.common.form_pipelines import RECENTLY_AUTHENTICATED, SIGNED_IN, form_pipeline
from hexhub.sites.web.orgs import organization_header

routes = Routes(form_pipeline)


def require_organization_admin(call: Call) -> Organization:
    """Return the organization. Raises NotFound for non-members and Forbidden for non-admins."""
    name = call.path["name"].lower()
    with call.hub.store.view() as view:
        if not permissions.has_role(view, call.actor, name, "read"):
            raise NotFound
        if not permissions.has_role(view, call.actor, name, "admin"):
            raise Forbidden("Only administrators of the organization can view this page.")
        return organizations.find(view, name)


async def _page(call: Call, found: Organization) -> webhooks.Page:
    head = await organization_header.template_context(call, found)
    return partial(pages.page, "orgs/organization_webhooks.html", **head)


@routes.get("/orgs/{name}/webhooks", allow=SIGNED_IN)
async def index(call: Call) -> StreamResponse:
    """List the webhooks, with the form to add one."""
    found = require_organization_admin(call)
    return webhooks.overview(call, found.name, await _page(call, found))


@routes.post("/orgs/{name}/webhooks", allow=RECENTLY_AUTHENTICATED)
@webhooks.ADD_FORM
async def add(call: Call) -> StreamResponse:
    """Create a webhook."""
    found = require_organization_admin(call)
    return await webhooks.add(call, found.name, await _page(call, found))


@routes.get("/orgs/{name}/webhooks/{id}", allow=SIGNED_IN)
async def show(call: Call) -> StreamResponse:
    """Show a webhook and its recent deliveries."""
    found = require_organization_admin(call)
    return webhooks.detail(call, found.name, await _page(call, found))


@routes.post("/orgs/{name}/webhooks/{id}", allow=RECENTLY_AUTHENTICATED)
@webhooks.declare_actions
async def perform_action(call: Call) -> StreamResponse:
    """Test, enable, disable or remove a webhook, rotate its secret, or redeliver an event."""
    found = require_organization_admin(call)
    return await webhooks.perform_action(call, found.name, await _page(call, found))
