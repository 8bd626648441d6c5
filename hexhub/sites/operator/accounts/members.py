"""The operator's routes for members of organizations."""

from __future__ import annotations

from dataclasses import asdict

from cluster import View
from hexhub.domain.accounts import organizations, pending_members
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import GroupRole, Membership
from hexhub.sites.operator.accounts.access_review import GRANT, OWNERSHIP
from hexhub.sites.operator.framework.paging import list_page, table_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec

routes = Routes(operator_pipeline)

MEMBER = "{organization: str, username: str, role: str}"

MEMBERS = "/orgs/{organization}/members"


def _shown(row: Membership) -> dict[str, str]:
    return {"organization": row.organization, "username": row.username, "role": row.role}


@routes.get(MEMBERS, allow=READ)
@Spec(returns=[(MEMBER, "{groups: [str]}")], query={"after": str | None}, paginated=True)
async def index(call: Call) -> object:
    """Members by name."""
    with call.hub.store.view() as view:
        name = organizations.find(view, call.path["organization"]).name
    return await table_page(call, Membership, _with_groups, name)


def _with_groups(view: View, row: Membership) -> dict[str, object]:
    mapped = view.get(GroupRole, row.organization, row.username)
    return {**_shown(row), "groups": mapped.groups if mapped else ()}


@routes.get("/orgs/{organization}/expected", allow=READ)
@Spec(returns="[{name: str, role: str}]", paginated=True)
async def list_pending(call: Call) -> object:
    """List pending members, who join at their first sign-in."""
    with call.hub.store.view() as view:
        rows = pending_members.all_of(view, call.path["organization"])
    return list_page(call, [{"name": row.who, "role": row.role} for row in rows])


@routes.post(MEMBERS, allow=WRITE)
@Spec(returns=MEMBER, status=201)
async def add(call: Call, *, name: str, role: str | None) -> object:
    """Add a member."""
    row = await call.hub.store.transact(
        organizations.add_member,
        operator_origin(call),
        call.path["organization"],
        name,
        role,
        call.now,
    )
    return _shown(row)


@routes.post(MEMBERS + "/{who}", allow=WRITE)
@Spec(returns=(MEMBER, "{warnings: [str]}"))
async def set_role(call: Call, *, role: str) -> object:
    """Change a role."""
    row = await call.hub.store.transact(
        organizations.set_role,
        operator_origin(call),
        call.path["organization"],
        call.path["who"],
        role,
        call.now,
    )
    return {**_shown(row), "warnings": []}


@routes.delete(MEMBERS + "/{who}", allow=WRITE)
@Spec(
    returns=(
        """{username: str, not_removed: str|null, may_have_access: bool,
    remaining_keys: [str],
    canceled_invitations: [str], canceled_approvals: [str], warnings: [str]}""",
        {"remaining_grants": [GRANT], "remaining_ownerships": [OWNERSHIP]},
    )
)
async def remove(call: Call) -> object:
    """Remove a member; returns the offboarding report."""
    report = await call.hub.store.transact(
        organizations.remove_member,
        operator_origin(call),
        call.path["organization"],
        call.path["who"],
        call.now,
    )
    return {
        "username": call.path["who"],
        "not_removed": report.not_removed,
        "may_have_access": report.may_have_access,
        "remaining_keys": report.key_names,
        "canceled_invitations": report.invitations,
        "canceled_approvals": report.approvals,
        "remaining_grants": [asdict(grant) for grant in report.remaining],
        "remaining_ownerships": [asdict(each) for each in report.ownerships],
        "warnings": [],
    }
