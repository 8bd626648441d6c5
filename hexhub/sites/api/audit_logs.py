"""The audit logs of a user, an organization and a package."""

from __future__ import annotations

from functools import partial

from aiohttp.web import StreamResponse

from hexhub.derived import table_scans
from hexhub.domain.accounts import organizations, permissions
from hexhub.domain.catalog import package_history, packages
from hexhub.domain.core import audit
from hexhub.errors import NotFound
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import AuditRecord
from hexhub.sites.api import access
from hexhub.sites.api.paging import page
from hexhub.sites.api.pipeline import api, repository

routes = Routes(api)


async def _respond(call: Call, index: str, value: str) -> StreamResponse:
    return _render(call, await call.hub.audit_pages.read(index, value, page(call)))


def _render(call: Call, records: list[AuditRecord]) -> StreamResponse:
    """Render audit records without their dates, IP addresses and key names."""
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
    """List a package's audit records, without the owners' events for other readers."""
    with call.hub.store.view() as view:
        package = packages.find(view, call.viewer, repository(call), call.path["name"])
        manages = permissions.is_owner(
            view, call.actor, package.repository, package.name, "maintainer"
        )
    if manages:
        return await _respond(call, "package", audit.subject(package))
    wanted = partial(package_history.is_for_api_readers, package=package)
    records = await table_scans.read_in_thread(
        call.hub.store, audit.of_package, package, page(call), wanted
    )
    return _render(call, records)
