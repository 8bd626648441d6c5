"""The audit logs of a user, an organization and a package."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import organizations, permissions
from hexhub.domain.catalog import packages
from hexhub.domain.core import audit
from hexhub.errors import NotFound
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.api import access
from hexhub.sites.api.paging import page
from hexhub.sites.api.pipeline import api, repository

routes = Routes(api)


async def _respond(call: Call, index: str, value: str) -> StreamResponse:
    """Render a page of audit records without their dates, IP addresses and key names."""
    records = await call.hub.audit_pages.read(index, value, page(call))
    return responses.plain(
        call,
        [
            {"action": row.action, "user_agent": row.user_agent, "params": row.params}
            for row in records
        ],
    )


@routes.get("/users/me/audit-logs", allow=access.ACCOUNT)
async def of_user(call: Call) -> StreamResponse:
    """List the caller's audit records."""
    user = call.actor.user
    if user is None:
        raise NotFound
    return await _respond(call, "user", user.username)


@routes.get("/orgs/{organization}/audit-logs", allow=access.READER)
async def of_organization(call: Call) -> StreamResponse:
    """List an organization's audit records. Requires membership."""
    with call.hub.store.view() as view:
        name = call.path["organization"]
        permissions.require_access(view, call.actor, name)
        organization = organizations.find(view, name)
    return await _respond(call, "organization", organization.name)


@routes.get("/packages/{name}/audit-logs", allow=access.READER)
@routes.get("/repos/{repository}/packages/{name}/audit-logs", allow=access.READER)
async def of_package(call: Call) -> StreamResponse:
    """List a package's audit records, which are public for a public package."""
    with call.hub.store.view() as view:
        package = packages.find(view, call.actor, repository(call), call.path["name"])
    return await _respond(call, "package", audit.subject(package))
