"""Organizations and their members."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from cluster import Transaction, View
from hexhub.derived import table_scans, time_slices
from hexhub.domain.accounts import organizations, permissions
from hexhub.domain.accounts.offboarding import OffboardingReport
from hexhub.domain.core.audit import Origin
from hexhub.formats.configuration import group_advice
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Membership, Organization
from hexhub.sites.api import access, render, user_details
from hexhub.sites.api.pipeline import api

routes = Routes(api)

HINT_LENGTH_MAX = 500
"""Maximum length of the list of grants that the client prints."""


def _find(view: View, call: Call, role: str = "read") -> Organization:
    """Return the organization in the path. Raises NotFound unless the caller has the role."""
    name = call.path["organization"]
    permissions.require_access(view, call.actor, name, role)
    return organizations.find(view, name)


@routes.get("/orgs", allow=access.READER)
async def index(call: Call) -> StreamResponse:
    """The caller's organizations by name."""
    value = [render.organization(row) for row, _ in await user_details.organizations(call)]
    return await responses.large_resource(call, value)


@routes.get("/orgs/{organization}", allow=access.READER)
async def show(call: Call) -> StreamResponse:
    """Return an organization."""
    with call.hub.store.view() as view:
        row = _find(view, call)
    return responses.resource(call, render.organization(row) | {"seats": row.seats})


@routes.post("/orgs/{organization}", allow=access.ORGANIZATION_ADMIN)
async def update(call: Call) -> StreamResponse:
    """Set the number of seats."""
    name = call.path["organization"]

    def change(tx: Transaction, origin: Origin) -> Organization:
        permissions.require_access(tx, origin.actor, name, "admin")
        return organizations.set_seats(tx, origin, name, call.parameter("seats"), call.now)

    row = await call.hub.store.transact(change, call.origin)
    return responses.resource(call, render.organization(row) | {"seats": row.seats})


@routes.get("/orgs/{organization}/members", allow=access.READER)
async def members(call: Call) -> StreamResponse:
    """List members by name."""
    hub = call.hub
    with hub.store.view() as view:
        row = _find(view, call)
    found = await table_scans.collect_rows(hub.store, Membership, row.name)
    value = await time_slices.read(
        hub.store, found, lambda view, member: render.member(hub, view, member)
    )
    return await responses.large_resource(call, value)


@routes.get("/orgs/{organization}/members/{who}", allow=access.READER)
async def member(call: Call) -> StreamResponse:
    """Return a member."""
    with call.hub.store.view() as view:
        row = _find(view, call)
        return _member(call, view, row.name, call.path["who"])


def _member(call: Call, view: View, name: str, who: str) -> StreamResponse:
    user, role = organizations.find_member(view, name, who)
    location = None
    if call.route.method == "POST" and "who" not in call.path:
        location = f"/api/orgs/{name}/members/{user.username}"
    value = render.user_full(call.hub, user) | {"role": role}
    return responses.resource(call, value, location=location)


@routes.post("/orgs/{organization}/members", allow=access.ORGANIZATION_ADMIN)
async def add(call: Call) -> StreamResponse:
    """Add a member."""
    name = call.path["organization"]
    who, role = call.body.get("name", call.query.get("name")), call.parameter("role")

    def change(tx: Transaction, origin: Origin) -> str:
        permissions.require_access(tx, origin.actor, name, "admin")
        return organizations.add_member(tx, origin, name, who, role, call.now).username

    username = await call.hub.store.transact(change, call.origin)
    with call.hub.store.view() as view:
        return _member(call, view, name, username)


@routes.post("/orgs/{organization}/members/{who}", allow=access.ORGANIZATION_ADMIN)
async def set_role(call: Call) -> StreamResponse:
    """Change a member's role."""
    name, who, role = call.path["organization"], call.path["who"], call.parameter("role")

    def change(tx: Transaction, origin: Origin) -> Membership:
        permissions.require_access(tx, origin.actor, name, "admin")
        return organizations.set_role(tx, origin, name, who, role, call.now)

    member = await call.hub.store.transact(change, call.origin)
    if member.role != role:
        advice = group_advice.still_has_role(member.username, member.role)
        call.message = responses.quoted_message(advice)
    with call.hub.store.view() as view:
        return _member(call, view, name, member.username)


@routes.delete("/orgs/{organization}/members/{who}", allow=access.ORGANIZATION_ADMIN)
async def remove(call: Call) -> StreamResponse:
    """Remove a member and report their remaining grants. Any member may remove themselves."""
    name, who = call.path["organization"], call.path["who"]

    def change(tx: Transaction, origin: Origin) -> OffboardingReport:
        leaves = origin.actor.user is not None and origin.actor.user.username == who
        permissions.require_access(tx, origin.actor, name, "read" if leaves else "admin")
        return organizations.remove_member(tx, origin, name, who, call.now)

    report = await call.hub.store.transact(change, call.origin)
    if report.not_removed:
        call.message = responses.quoted_message(report.not_removed[:HINT_LENGTH_MAX])
    return responses.empty()
