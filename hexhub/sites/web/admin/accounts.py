"""The administration pages for users and organizations."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress

from aiohttp.web import Response, StreamResponse

from hexhub.domain.accounts import (
    emails,
    organizations,
    sso_confirmation,
    suspension,
    two_factor,
    users,
)
from hexhub.domain.core import suspension_state
from hexhub.domain.lifecycle import accounts
from hexhub.domain.sso import deleted_accounts
from hexhub.errors import Invalid, NotFound
from hexhub.formats.configuration import group_advice
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Account, Organization, Package, User
from hexhub.sites.shared.accounts import account_emails
from hexhub.sites.web.admin import pipeline
from hexhub.sites.web.common import api_key_forms, form_errors, lockouts, pages
from hexhub.sites.web.common.form_pipelines import form_text

routes = Routes(pipeline.administration)

STATE_CHANGES: dict[str, Callable[..., object]] = {
    "disable": users.disable,
    "suspend": suspension.suspend,
    "resume": accounts.resume,
    "enable": users.enable,
}
NOT_YOURSELF = "You cannot disable, suspend or demote your own account. Ask another administrator."


@routes.get("/users", allow=pipeline.READ_ACCESS)
async def list_users(call: Call) -> StreamResponse:
    """List the users that match the search."""
    return _render_users(call)


def _render_users(
    call: Call,
    *,
    status: int = 200,
    error_message: str = "",
    errors: Mapping[str, str] = form_errors.NONE,
    link: object = None,
) -> Response:
    wanted = pipeline.search_text(call)
    with call.hub.store.view() as view:
        found = [
            user
            for user in view.scan(User)
            if wanted in user.username or _matches_email(user, wanted)
        ]
        only_unenrolled = call.query.get("two_factor") == "off"
        if only_unenrolled:
            found = [user for user in found if not two_factor.enabled(view, user.username)]
        part, pager = pipeline.paged(call, found)
        enrolled = {user.username for user in part if two_factor.enabled(view, user.username)}
        blocks = {
            user.username: sso_confirmation.describe_block(view, user.username, call.now)
            for user in part
        }
        # Such a suspension has no effect without SSO.
        deleted = deleted_accounts.list_suspended(view) if call.hub.auth.sso.settings else []
        in_use = {
            user.username: api_key_forms.usage_summary(
                view, Account.format_user(user.username), call.now
            )
            for user in part
        }
    return pipeline.page(
        "users.html",
        deleted=[row for row in deleted if wanted in row.username],
        deleted_shown=pipeline.PER_PAGE,
        source_labels=suspension_state.labels,
        in_use=in_use,
        blocks=blocks,
        enrolled=enrolled,
        only_unenrolled=only_unenrolled,
        errors=errors,
        me=call.actor.name,
        status=status,
        found=part,
        pager_of=pager,
        wanted=wanted,
        error_message=error_message,
        link=link,
    )


def _matches_email(user: User, wanted: str) -> bool:
    return any(wanted in email.address for email in user.emails)


@routes.post("/users/new", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Create user", fields="username, email, admin=Administrator")
async def create_user(call: Call) -> StreamResponse:
    """Create a verified account and show a link to set its password."""
    try:
        user = await call.hub.store.transact(
            users.create,
            call.origin,
            form_text(call, "username"),
            form_text(call, "email"),
            None,
            call.now,
            verified=True,
            admin="admin" in call.body,
        )
    except Invalid as error:
        return _render_users(call, status=422, errors=form_errors.field_messages(error.errors))
    return _render_users(
        call,
        link={
            "name": user.username,
            "address": await account_emails.password_link(call, call.origin, user.username),
        },
    )


@routes.post("/users/{name}/{act}", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Revoke admin", "{name} is no longer an administrator.", when="act=demote")
@pipeline.form("Grant admin", "{name} is now an administrator.", when="act=promote")
@pipeline.form("Disable user", "User {name} disabled.", when="act=disable")
@pipeline.form("Enable user", "User {name} enabled.", when="act=enable")
@pipeline.form("Suspend user", "User {name} suspended.", when="act=suspend")
@pipeline.form("Resume user", "Suspension of {name} lifted.", when="act=resume")
@pipeline.form("Verify email address", "{email} verified.", "email", when="act=verify-email")
@pipeline.form("Create reset link")
async def change_user(call: Call) -> StreamResponse:
    """Disable, enable, suspend, resume, promote, demote, verify an email, or create a reset link."""
    name, act, store = call.path["name"], call.path["act"], call.hub.store
    me = call.actor.user.username if call.actor.user else ""
    if name == me and act in ("disable", "suspend", "demote"):
        return _render_users(call, status=422, error_message=NOT_YOURSELF)
    try:
        match act:
            case "disable" | "suspend" | "resume" | "enable":
                await store.transact(STATE_CHANGES[act], call.origin, name, call.now)
            case "promote" | "demote":
                user = await store.transact(
                    users.set_admin, call.origin, name, act == "promote", call.now
                )
                if act == "demote" and user.admin:
                    advice = group_advice.still_administrator(user.username)
                    return _render_users(call, error_message=advice)
            case "verify-email":
                address = form_text(call, "email")
                await store.transact(
                    emails.mark_verified, call.origin, name, address, call.now, proven=True
                )
            case "link":
                link = await account_emails.password_link(call, call.origin, name)
                return _render_users(call, link={"name": name, "address": link})
            case _:
                raise Invalid({"act": "Unknown action. Reload the page and try again."})
    except Invalid as error:
        problem = " ".join(form_errors.field_messages(error.errors).values())
        problem = problem.replace("Is already", f"The account {name} is already")
        return _render_users(call, status=422, error_message=problem)
    return pages.redirect("/admin/users")


@routes.get("/organizations", allow=pipeline.READ_ACCESS)
async def list_organizations(call: Call) -> StreamResponse:
    """List organizations and their members."""
    return _render_organizations(call)


def _render_organizations(
    call: Call,
    *,
    status: int = 200,
    error_message: str = "",
    errors: Mapping[str, str] = form_errors.NONE,
) -> Response:
    wanted = pipeline.search_text(call)
    with call.hub.store.view() as view:
        found = [each for each in view.scan(Organization) if wanted in each.name]
        part, pager = pipeline.paged(call, found)
        rows = [
            (each, organizations.members(view, each.name), view.count(Package, each.name))
            for each in part
        ]
    return pipeline.page(
        "organizations.html",
        status=status,
        found=rows,
        pager_of=pager,
        wanted=wanted,
        error_message=error_message,
        errors=errors,
        roles=organizations.ROLES,
    )


@routes.post("/organizations", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Create organization", "Organization created.", "name, admin=Administrator")
async def create_organization(call: Call) -> StreamResponse:
    """Create an organization with its first administrator."""
    try:
        await call.hub.store.transact(
            organizations.create,
            call.origin,
            form_text(call, "name"),
            form_text(call, "admin"),
            call.now,
        )
    except Invalid as error:
        return _render_organizations(
            call, status=422, errors=form_errors.field_messages(error.errors)
        )
    except NotFound:
        errors = {"admin": form_errors.format_error("unknown user")}
        return _render_organizations(call, status=422, errors=errors)
    return pages.redirect("/admin/organizations")


@routes.post("/organizations/{name}/members", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Remove member", "Member removed.", "who=User, role", when="role=")
@pipeline.form("Set role", "{who} is a member of {name}, with the role {role}.", "who=User, role")
async def put_member(call: Call) -> StreamResponse:
    """Add a member, change a role, or remove a member (`role` is empty)."""
    name, who, role = call.path["name"], form_text(call, "who"), form_text(call, "role")
    store, origin, now = call.hub.store, call.origin, call.now
    with store.view() as view, suppress(NotFound):
        who = users.find_public(view, who).username
    with store.view() as view:
        there = who in organizations.members(view, name)
    try:
        if not role:
            report = await lockouts.transact(
                call, organizations.remove_member, origin, name, who, now
            )
            if report.not_removed:
                return _render_organizations(call, error_message=report.not_removed)
        elif there:
            member = await lockouts.transact(
                call, organizations.set_role, origin, name, who, role, now, can_undo=True
            )
            if member.role != role:
                advice = group_advice.still_has_role(member.username, member.role)
                return _render_organizations(call, error_message=advice)
        else:
            await store.transact(organizations.add_member, origin, name, who, role, now)
    except Invalid as error:
        return _render_organizations(
            call, status=422, error_message=form_errors.format_error(error.errors)
        )
    return pages.redirect("/admin/organizations")
