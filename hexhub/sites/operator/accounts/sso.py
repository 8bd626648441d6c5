"""Operator routes for SSO group mappings and deprovisioning status."""

from __future__ import annotations

from dataclasses import asdict

from hexhub.actions.accounts import sso_requirement, sso_status
from hexhub.derived import table_scans
from hexhub.domain.accounts import sso_confirmation
from hexhub.domain.core import change_notices
from hexhub.domain.core.change_notices import NoticeKind
from hexhub.domain.sso import (
    group_roles,
    identities,
    providers,
    requirement,
    stale_access,
    unattributed_groups,
)
from hexhub.domain.sso.stale_access import StaleAccess
from hexhub.errors import StateConflict
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.schema import GroupMapping
from hexhub.services.oidc.sso_client import ProviderSettings
from hexhub.services.sso import sso_blocks
from hexhub.services.sso.sso_group_roles import (
    BATCH_SIZE,
    NEXT,
    apply_move,
    apply_removal,
    apply_to_all,
    register_issuers,
)
from hexhub.sites.operator.framework.paging import list_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec

routes = Routes(operator_pipeline)

GROUP = """{group: str, permission: str, organization: str|null, role: str,
    created_at: time}"""


def _shown(row: GroupMapping) -> dict[str, object]:
    return {
        "group": row.group,
        "permission": group_roles.format_role(row),
        "organization": row.organization or None,
        "role": row.role,
        "created_at": row.created_at,
    }


@routes.get("/sso/status", allow=READ)
@Spec(
    returns="""{unchecked_users: [{name: str, reason: str}], unmatched_scim_users: [{name: str,
    reason: str}], detached_accounts: [{name: str, reason: str}],
    restricted_accounts: [{name: str, reason: str}], earlier_issuers: [{name: str, reason: str}],
    unattributed_groups: [{name: str, reason: str}],
    uncontrolled_accounts: [{name: str, reason: str}],
    deprovisioned_administrators: [{name: str, reason: str}],
    address_conflicts: [{name: str, reason: str}],
    unmanaged_accounts: [{name: str, reason: str}], exempt_accounts: [{name: str, reason: str}],
    unconfirmed_accounts: [{name: str, reason: str, keys: [str], blocked_at: time|null,
    is_blocked: bool}], requirement: str, requirement_problem: str|null, first_period_ended: bool,
    stopped_publishers: [{name: str, reason: str}],
    suspended_deleted_accounts: [{name: str, reason: str}]}"""
)
async def status(hub: Hub) -> object:
    """List the users whom re-checks or SCIM would fail to deprovision."""
    return asdict(await sso_status.load(hub))


@routes.post("/sso/require", allow=WRITE)
@Spec(returns="{requirement: str, enforced_from: time|null}")
async def require(call: Call, *, duration: str) -> object:
    """Block personal credentials without an SSO confirmation within `duration`, or turn that `off`.

    `enforced_from` is the end of the first period, while it lasts.
    """
    wanted = sso_requirement.parse(call.hub, duration)
    await sso_blocks.record(call.hub.store, call.now)  # the task may not have run since an upgrade
    await call.hub.store.transact(requirement.put, operator_origin(call), wanted, call.now)
    with call.hub.store.view() as view:
        first = sso_confirmation.first_period(view)
    return {
        "requirement": requirement.format_duration(wanted),
        "enforced_from": first.end if wanted and first and call.now < first.end else None,
    }


@routes.post("/sso/exempt", allow=WRITE)
@Spec(returns="{username: str, exempt: bool}")
async def exempt(call: Call, *, username: str, remove: bool) -> object:
    """Exempt an account from the SSO requirement, or `remove` its exemption."""
    change = requirement.remove_exemption if remove else requirement.exempt_account
    await call.hub.store.transact(change, operator_origin(call), username.lower(), call.now)
    return {"username": username.lower(), "exempt": not remove}


@routes.post("/sso/move", allow=WRITE)
@Spec(returns="{issuer: str, from: [str], administrators: [str], warnings: [str]}")
async def move(call: Call, *, from_: str | None, new_provider: bool) -> object:
    """State whether the configured issuer is an earlier issuer's provider under a new URL.

    `administrators` have that role only through the groups of a replaced provider.
    """
    store, settings = call.hub.store, _require_provider(call)
    if settings.is_group_disputed:  # users who have left the group would not be suspended
        raise StateConflict(
            "this node lacks HEXHUB_OIDC_REQUIRED_GROUP, and the voters' values differ: "
            "set it on this node first"
        )
    await register_issuers(store, settings.issuer)
    decided = await store.transact(
        providers.move,
        operator_origin(call),
        settings.issuer,
        from_ or None,
        call.now,
        same=not new_provider,
    )
    await apply_move(store, settings.issuer, settings.required_group, call.now)
    found = await table_scans.read_in_thread(store, stale_access.find, settings.issuer)
    # Users can link before this command runs.
    linked = [each for each in found if each.is_linked and not each.unconfirmed]
    if not await _removes_last_administrator(call, linked):
        await _revoke(call, linked)
    administrators = [each.username for each in found if "admin" in each.roles]
    find = identities.list_suspended_without_link
    if new_provider and (names := await table_scans.read_in_thread(store, find, settings.issuer)):
        change_notices.warn(
            NoticeKind.REMAINING_SUSPENSION,
            f"Deactivate these suspended users at the new provider: {', '.join(names)}. "
            "The hub recognizes them only by their email address.",
        )
    return {
        "issuer": settings.issuer,
        "from": decided,
        "administrators": administrators,
        "warnings": [],
    }


@routes.post("/sso/prune", allow=WRITE)
@Spec(
    returns="""{users: [{username: str, roles: [str], suspended: bool}], refusal: str|null,
    unattributed: [{name: str, group: str, group_id: str|null, roles: [str]}], dry_run: bool}""",
    audit=True,
)
async def prune(call: Call, *, groups: list[str] | None, dry_run: bool) -> object:
    """Remove the groups of replaced providers, and suspend users whom SCIM may have deleted.

    Memberships of unknown origin are removed only from `groups`, and `unattributed` lists the
    others. In a preview, `refusal` is the reason why the request would fail.
    """
    store, issuer = call.hub.store, _require_provider(call).issuer
    grants = await table_scans.read_in_thread(store, unattributed_groups.find, issuer)
    selected, retained = unattributed_groups.select(grants, set(groups or ()))
    without_account = [each for each in selected if not each.has_account]
    found = await table_scans.read_in_thread(store, stale_access.find, issuer, selected)
    is_refused = await _removes_last_administrator(call, found)
    refusal = stale_access.LAST_ADMINISTRATOR if is_refused else None
    if not dry_run:
        if refusal:
            raise StateConflict(refusal)
        members = [each.member for each in without_account if each.member]
        while members:
            done = await store.transact(unattributed_groups.delete_members, members[:BATCH_SIZE])
            members = members[done:]
        await _revoke(call, found)
    users = [
        {"username": each.username, "roles": each.roles, "suspended": each.unconfirmed is not None}
        for each in found
    ]
    users += [
        {"username": name, "roles": (), "suspended": False}
        for name in sorted({each.name for each in without_account})
    ]
    unattributed = [
        {"name": each.name, "group": each.group, "group_id": each.group_id, "roles": each.roles}
        for each in retained
    ]
    return {"users": users, "unattributed": unattributed, "refusal": refusal, "dry_run": dry_run}


def _require_provider(call: Call) -> ProviderSettings:
    settings = call.hub.auth.sso.settings
    if settings is None:
        raise StateConflict("SSO is not configured: set HEXHUB_OIDC_ISSUER to the new URL first")
    return settings


async def _removes_last_administrator(call: Call, found: list[StaleAccess]) -> bool:
    return await table_scans.read_in_thread(
        call.hub.store, stale_access.removes_last_administrator, found
    )


async def _revoke(call: Call, found: list[StaleAccess]) -> None:
    origin, provider, now = operator_origin(call), _require_provider(call), call.now
    # The caller comes last, to be able to repeat an interrupted request.
    found = sorted(found, key=lambda each: each.username == call.actor.name)
    while found:
        done = await call.hub.store.transact_in_thread(
            stale_access.revoke, origin, found[:BATCH_SIZE], provider.issuer, provider.name, now
        )
        found, now = found[done:], now + NEXT


@routes.get("/sso/groups", allow=READ)
@Spec(returns=[GROUP], paginated=True)
async def index(call: Call) -> object:
    """List group-to-role mappings."""
    with call.hub.store.view() as view:
        return list_page(call, group_roles.mappings(view), _shown)


@routes.post("/sso/groups", allow=WRITE)
@Spec(returns=(GROUP, "{changed_users: int}"), status=201)
async def put(call: Call, *, group: str, right: str) -> object:
    """Map a group to a role, and grant it to the group's known members immediately."""
    store = call.hub.store
    organization, role = group_roles.parse(right)
    row = await store.transact(
        group_roles.put, operator_origin(call), group, organization, role, call.now
    )
    return _shown(row) | {"changed_users": await apply_to_all(store, call.now)}


@routes.post("/sso/groups/remove", allow=WRITE)
@Spec(returns={"removed": [GROUP], "changed_users": "int"})
async def remove(call: Call, *, group: str, right: str | None) -> object:
    """Remove a group's mapping to `right`, or all its mappings, with immediate effect."""
    store = call.hub.store
    given = None if right is None else group_roles.parse(right)
    rows = await store.transact(group_roles.remove, operator_origin(call), group, given, call.now)
    people = await apply_removal(store, rows, call.now)
    return {"removed": [_shown(row) for row in rows], "changed_users": people}
