"""The pages of an organization: its packages, members, keys, policies and audit log.

Only members can view these pages. Changes require the `admin` role, which the domain enforces.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from aiohttp.web import Response, StreamResponse

from cluster import Transaction, View
from hexhub.derived import table_scans
from hexhub.domain.accounts import (
    invitations,
    organizations,
    pending_members,
    permissions,
)
from hexhub.domain.auth import keys
from hexhub.domain.rules import policies
from hexhub.errors import Forbidden, Invalid, NotFound
from hexhub.formats.configuration import group_advice, key_presets
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Account, GroupRole, KeyUse, Membership, Organization, Policy
from hexhub.services.search import Query
from hexhub.sites.shared.catalog import availability
from hexhub.sites.shared.catalog.visible_lists import VisibleLists
from hexhub.sites.web.common import (
    api_key_forms,
    audit_log,
    edit_forms,
    form_errors,
    forms,
    lockouts,
    pages,
)
from hexhub.sites.web.common.api_key_forms import LIFETIMES
from hexhub.sites.web.common.form_pipelines import (
    RECENTLY_AUTHENTICATED,
    SIGNED_IN,
    form_pipeline,
    form_text,
)
from hexhub.sites.web.common.paging import page_of, paginate
from hexhub.sites.web.orgs import organization_header, policy_form

contested = Routes(form_pipeline)
routes = Routes(form_pipeline)

TABS = ("packages", "members", "keys", "policies", "audit")
MEMBERS, KEYS, POLICIES = (f"/orgs/{{name}}?show={tab}" for tab in ("members", "keys", "policies"))
POLICY_FIELDS = "policy, description, visibility, *:*, old="
KEY_CHANGED = "Permissions of {key} changed."
ROLES = ("read", "write", "admin")
PRESET_OF_MAY = {
    "write": key_presets.PUBLISH,
    "project": key_presets.PROJECT,
    "admin": key_presets.ORG_ADMIN,
}
"""The key form's `may` field predates `preset`. Any other value of it means `fetch`."""
DELETED_POLICY = "this policy was deleted after you opened it. Submit the form again to create it"
ADMINISTRATION = {"domain": "organization"}
"""The key permission to administer the organization that owns the key."""


@contested.get("/orgs", allow=SIGNED_IN)
async def list_organizations(call: Call) -> StreamResponse:
    """List the user's organizations."""
    return await _list_page(call)


async def _list_page(
    call: Call, *, status: int = 200, errors: Mapping[str, str] = form_errors.NONE
) -> Response:
    store = call.hub.store
    found, pager = paginate(
        call, await table_scans.collect_rows(store, Membership, call.actor.name or "", index="user")
    )
    with store.view() as view:
        count = call.hub.members.count
        counts = {each.organization: count(view, each.organization) for each in found}
    return pages.page(
        "orgs/organizations.html",
        status=status,
        found=found,
        pager_of=pager,
        counts=counts,
        errors=errors,
    )


@routes.post("/orgs", allow=SIGNED_IN)
@forms.Form("Create organization", "Organization created.", "name")
async def create(call: Call) -> StreamResponse:
    """Create an organization; its creator administers it."""
    try:
        organization = await call.hub.store.transact(
            organizations.create,
            call.origin,
            form_text(call, "name"),
            call.actor.name or "",
            call.now,
        )
    except Invalid as error:
        return await _list_page(call, status=422, errors=form_errors.field_messages(error.errors))
    return pages.redirect(f"/orgs/{organization.name}?show=members")


@contested.get("/orgs/{name}", allow=SIGNED_IN)
async def show(call: Call) -> StreamResponse:
    """Show the tab selected by `?show=`; the default lists packages."""
    if call.query.get("show") == "audit" and "export" in call.query:
        return await audit_log.export(call, ("organization", _require_member(call).name))
    return await _page(call)


def _require_member(call: Call) -> Organization:
    """Return the organization in the path. Raises NotFound unless the caller is a member."""
    name = call.path["name"].lower()
    with call.hub.store.view() as view:
        if not permissions.has_role(view, call.actor, name, "read"):
            raise NotFound
        return organizations.find(view, name)


def _require_admin(call: Call) -> Organization:
    """Return the organization if the caller administers it. Raises NotFound, Forbidden."""
    found = _require_member(call)
    with call.hub.store.view() as view:
        if not permissions.has_role(view, call.actor, found.name, "admin"):
            raise Forbidden("Only administrators of the organization may change it.")
    return found


async def _page(
    call: Call,
    *,
    tab: str | None = None,
    error_message: str = "",
    errors: Mapping[str, str] = form_errors.NONE,
    created: object = None,
    form: policy_form.Form | None = None,
    status: int = 200,
) -> Response:
    found, hub = _require_member(call), call.hub
    chosen = tab or str(call.query.get("show", "packages"))
    head = await organization_header.template_context(call, found)
    if chosen not in TABS or (chosen == "keys" and head["role"] != "admin"):
        chosen = "packages"
    link = f"/orgs/{found.name}?show={chosen}"
    part: Sequence[Any]
    members: dict[str, Membership] = {}
    if chosen == "members":
        rows, pager = page_of(call, head["counts"]["members"], link)
        listed = await table_scans.collect_rows(hub.store, Membership, found.name, limit=rows.stop)
        members = {row.username: row for row in listed[rows]}
        part = [(name, row.role) for name, row in members.items()]
    else:
        part, pager = paginate(call, await _rows(call, found, chosen), link)
    with hub.store.view() as view:
        by_groups = {
            who: row
            for who, _ in (part if chosen == "members" else ())
            if (row := view.get(GroupRole, found.name, who)) is not None
        }
        if chosen == "keys":
            part = [each | {"use": view.get(KeyUse, each["key"].lookup)} for each in part]
        known = policies.all_of(view, found.name)
        manages = chosen == "members" and head["role"] == "admin"
        is_listed = manages and any(who == call.actor.name for who, _ in part)
        own = view.get(Membership, found.name, call.actor.name or "") if is_listed else None
        only_admin = own is not None and hub.members.is_only_administrator(view, own)
        expected = pending_members.all_of(view, found.name) if manages else []
        invited = invitations.pending(view, found.name, call.now) if manages else []
    opened = _form(call, found, known)
    scope = ("organization", found.name)
    records = await audit_log.search(call, scope) if chosen == "audit" else None
    return pages.page(
        "orgs/organization.html",
        status=status,
        **head,
        tab=chosen,
        roles=ROLES,
        members=members,
        by_groups=by_groups,
        only_admin=only_admin,
        expected=expected,
        invited=invited,
        part=part,
        blocked=await availability.blocked_latest(hub, part) if chosen == "packages" else {},
        pager_of=pager,
        records=records,
        lifetimes=LIFETIMES,
        presets=api_key_forms.preset_options(key_presets.LABELS),
        error_message=error_message,
        errors=errors,
        me=call.actor.name,
        created=created,
        policies=known,
        form=form or opened,
        stored=policy_form.fields(opened),
        severities=policies.SEVERITIES,
        reasons=policies.REASONS,
        actions=policies.ACTIONS,
    )


async def _rows(call: Call, found: Organization, tab: str) -> Sequence[Any]:
    """Return a tab's rows, before pagination."""
    hub = call.hub
    if tab == "packages":
        return await VisibleLists(call, [found.name]).packages(Query(), "name")
    if tab != "keys":
        return ()
    return await table_scans.read_in_thread(hub.store, _keys, found.name, call.now)


def _form(call: Call, found: Organization, known: list[Policy]) -> policy_form.Form:
    """Return the policy form, prefilled if `?policy=` selects an existing policy."""
    wanted = str(call.parameter("policy") or "")
    return policy_form.from_policy(
        next((one for one in known if one.name == wanted), None), found.name
    )


def _keys(view: View, organization: str, now: datetime) -> list[dict[str, Any]]:
    """List keys with their creators. Keys created by former members come first, for review."""
    rows: list[dict[str, Any]] = []
    for key in keys.live(view, Account.format_org(organization), now):
        maker = Account(key.made_by or Account.UNKNOWN)
        rows.append(
            {
                "key": key,
                "maker": maker.name or maker.kind,
                "left": bool(maker.user) and view.get(Membership, organization, maker.name) is None,
                "administers": any(each.domain == "organization" for each in key.permissions),
            }
        )
    rows.sort(key=lambda row: not row["left"])
    return rows


def _format_errors(error: Invalid) -> str:
    """The errors as one sentence."""
    parts = [f"{field}: {words}" for field, words in error.errors.items()]
    return "; ".join(parts) or str(error)


@routes.post("/orgs/{name}/members", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Add member", "Member added.", "who=User, role", page=MEMBERS)
async def add_member(call: Call) -> StreamResponse:
    """Add a member."""
    found = _require_admin(call)
    try:
        await call.hub.store.transact(
            organizations.add_member,
            call.origin,
            found.name,
            form_text(call, "who"),
            form_text(call, "role"),
            call.now,
        )
    except Invalid as error:
        errors = form_errors.field_messages(
            error.errors, user_id="who", name="who", organization="who"
        )
        return await _page(call, tab="members", errors=errors, status=422)
    return pages.redirect(f"/orgs/{found.name}?show=members")


@routes.post("/orgs/{name}/members/{who}", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Remove member", "Member removed.", "role", page=MEMBERS, when="role=")
@forms.Form("Change role", "Role changed.", "role", page=MEMBERS)
async def change_member(call: Call) -> StreamResponse:
    """Change a role, or remove a member (empty `role`) and show the keys they created.

    Members can remove themselves without the `admin` role.
    """
    who, role = call.path["who"], form_text(call, "role")
    found = _require_member(call) if who == call.actor.name and not role else _require_admin(call)
    left: list[str] = []
    try:
        if role:
            member = await lockouts.transact(
                call, organizations.set_role, call.origin, found.name, who, role, call.now
            )
            if member.role != role:
                advice = group_advice.still_has_role(member.username, member.role)
                return await _page(call, tab="members", error_message=advice)
        else:
            report = await lockouts.transact(
                call, organizations.remove_member, call.origin, found.name, who, call.now
            )
            if report.not_removed:
                return await _page(call, tab="members", error_message=report.not_removed)
            left = report.key_names
    except Invalid as error:
        error_message = form_errors.format_error(error.errors)
        return await _page(call, tab="members", error_message=error_message, status=422)
    if not role and who == call.actor.name:
        return pages.redirect("/orgs", message=f"You left {found.name}.")
    return pages.redirect(f"/orgs/{found.name}?show={'keys' if left else 'members'}")


@routes.post("/orgs/{name}/keys", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Create API key", fields=f"key=Name, may=, {api_key_forms.FIELDS}", page=KEYS)
async def create_key(call: Call) -> StreamResponse:
    """Create a key of the organization; only this page shows its secret."""
    found, hub = _require_admin(call), call.hub
    days = form_text(call, "days")
    if days not in LIFETIMES:
        return await _page(
            call, tab="keys", error_message="Choose an expiry from the list.", status=422
        )
    secret = hub.new_secret()
    try:
        key = await hub.store.transact(
            keys.create,
            call.origin,
            Account.format_org(found.name),
            form_text(call, "key"),
            _key_permissions(call, found.name),
            call.now + timedelta(days=int(days)) if days else None,
            hub.secret_hash(secret),
            call.now,
        )
    except Invalid as error:
        errors = form_errors.field_messages(error.errors, name="key", resource="packages")
        return await _page(call, tab="keys", errors=errors, status=422)
    return await _page(
        call, tab="keys", created=await api_key_forms.describe_created(call, key, secret)
    )


def _key_permissions(call: Call, organization: str) -> list[dict[str, str | None]]:
    """Return the permissions that the key form selects. Raises Invalid."""
    preset = form_text(call, "preset")
    if not preset:
        preset = PRESET_OF_MAY.get(form_text(call, "may"), key_presets.FETCH)
        if preset != key_presets.PROJECT and form_text(call, "project"):
            raise Invalid({"project": "applies only to the permission to upload lock files"})
    return api_key_forms.preset_permissions(call, preset, organization)


@routes.post("/orgs/{name}/keys/revoke", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Revoke API key", "API key revoked.", "key=API key", page=KEYS)
async def revoke_key(call: Call) -> StreamResponse:
    """Revoke a key of the organization."""
    found = _require_admin(call)
    await call.hub.store.transact(
        keys.revoke, call.origin, Account.format_org(found.name), form_text(call, "key"), call.now
    )
    return pages.redirect(f"/orgs/{found.name}?show=keys")


@routes.post("/orgs/{name}/keys/administration", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Revoke admin permission", KEY_CHANGED, "key=API key, may=", page=KEYS, when="may=")
@forms.Form("Grant admin permission", KEY_CHANGED, "key=API key, may=", page=KEYS)
async def change_administration(call: Call) -> StreamResponse:
    """Grant or revoke a key's permission to administer the organization."""
    found = _require_admin(call)
    change = keys.grant if form_text(call, "may") else keys.withdraw
    owner, name = Account.format_org(found.name), form_text(call, "key")
    try:
        await call.hub.store.transact(change, call.origin, owner, name, ADMINISTRATION, call.now)
    except Invalid as error:
        return await _page(call, tab="keys", error_message=_format_errors(error), status=422)
    return pages.redirect(f"/orgs/{found.name}?show=keys")


@routes.post("/orgs/{name}/policies", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Save policy", "Policy {policy} saved.", POLICY_FIELDS, page=POLICIES)
async def put_policy(call: Call) -> StreamResponse:
    """Create or change a policy."""
    found = _require_admin(call)
    if "old" in call.body:
        with call.hub.store.view() as view:
            stored = _form(call, found, policies.all_of(view, found.name))
        if stored.old:
            edit_forms.merge(call, policy_form.fields(stored))
    form = policy_form.from_request(call, found.name)

    def save(tx: Transaction) -> None:
        exists = any(each.name == form.name for each in policies.all_of(tx, found.name))
        if exists != form.old:
            raise Invalid({"name": "has already been taken" if exists else DELETED_POLICY})
        given = policy_form.to_api_input(form)
        policies.put(tx, call.origin, found.name, form.name, given, call.now)

    try:
        await call.hub.store.transact(save)
    except Invalid as error:
        errors = form_errors.field_messages(error.errors, name="policy")
        if error.errors.get("name") == DELETED_POLICY:
            form = replace(form, old=False)
        message = "" if "policy" in errors else policy_form.format_errors(error.errors)
        return await _page(
            call, tab="policies", error_message=message, errors=errors, form=form, status=422
        )
    return pages.redirect(f"/orgs/{found.name}?show=policies")


@routes.post("/orgs/{name}/policies/delete", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Delete policy", "Policy deleted.", "policy", page=POLICIES)
async def delete_policy(call: Call) -> StreamResponse:
    """Delete a dependency policy."""
    found = _require_admin(call)
    await call.hub.store.transact(
        policies.delete, call.origin, found.name, form_text(call, "policy"), call.now
    )
    return pages.redirect(f"/orgs/{found.name}?show=policies")
