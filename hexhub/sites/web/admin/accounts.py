"""The administration pages for users and organizations."""

from __future__ import annotations

from collections.abc import Mapping

from aiohttp.web import Response, StreamResponse

from hexhub.domain import emails, organizations, suspension, users
from hexhub.errors import Invalid, NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Organization, Package, User
from hexhub.sites.shared import account_mails
from hexhub.sites.web import form_errors, key_facts, lockouts, pages
from hexhub.sites.web.account import text
from hexhub.sites.web.admin import gate

routes = Routes(gate.administration)

NOT_YOURSELF = "You cannot disable, suspend or demote your own account. Ask another administrator."


@routes.get("/users", allow=gate.LOOKS)
async def list_users(call: Call) -> StreamResponse:
    """List the users that match the search."""
    return _users(call)


def _users(
    call: Call,
    *,
    status: int = 200,
    wrong: str = "",
    errors: Mapping[str, str] = form_errors.NONE,
    link: object = None,
) -> Response:
    wanted = gate.wanted(call)
    with call.hub.store.view() as view:
        found = [user for user in view.scan(User) if wanted in user.username or _has(user, wanted)]
        part, pager = gate.paged(call, found)
        in_use = {
            user.username: key_facts.in_use(view, f"user:{user.username}", call.now)
            for user in part
        }
    return gate.page(
        "users.html",
        in_use=in_use,
        errors=errors,
        me=call.actor.name,
        status=status,
        found=part,
        pager_of=pager,
        wanted=wanted,
        wrong=wrong,
        link=link,
    )


def _has(user: User, wanted: str) -> bool:
    return any(wanted in email.address for email in user.emails)


@routes.post("/users/new", allow=gate.CHANGES)
async def create_user(call: Call) -> StreamResponse:
    """Create a verified account and show a link to set its password."""
    try:
        user = await call.hub.store.transact(
            users.create,
            call.origin,
            text(call, "username"),
            text(call, "email"),
            None,
            call.now,
            verified=True,
            admin="admin" in call.body,
        )
    except Invalid as error:
        return _users(call, status=422, errors=form_errors.sentences(error.errors))
    return _users(
        call,
        link={
            "name": user.username,
            "address": await account_mails.password_link(call, call.origin, user.username),
        },
    )


@routes.post("/users/{name}/{act}", allow=gate.CHANGES)
async def change_user(call: Call) -> StreamResponse:
    """Disable, enable, suspend, resume, promote, demote, verify an email, or create a reset link."""
    name, act, revoke = call.path["name"], call.path["act"], call.hub.store.revoke
    me = call.actor.user.username if call.actor.user else ""
    if name == me and act in ("disable", "suspend", "demote"):
        return _users(call, status=422, wrong=NOT_YOURSELF)
    match act:
        case "disable":
            await revoke(users.disable, call.origin, name, call.now)
        case "suspend":
            await revoke(suspension.suspend, call.origin, name, call.now)
        case "resume":
            await call.hub.store.transact(suspension.resume, call.origin, name, call.now)
        case "enable":
            await call.hub.store.transact(users.enable, call.origin, name, call.now)
        case "promote" | "demote":
            await revoke(users.set_admin, call.origin, name, act == "promote", call.now)
        case "verify-email":
            try:
                await call.hub.store.transact(
                    emails.mark_verified,
                    call.origin,
                    name,
                    text(call, "email"),
                    call.now,
                    proven=True,
                )
            except Invalid as error:
                return _users(call, status=422, wrong=form_errors.sentence(error.errors))
        case "link":
            return _users(
                call,
                link={
                    "name": name,
                    "address": await account_mails.password_link(call, call.origin, name),
                },
            )
        case _:
            return _users(call, status=422, wrong="Unknown action. Reload the page and try again.")
    return pages.redirect("/admin/users")


@routes.get("/organizations", allow=gate.LOOKS)
async def list_organizations(call: Call) -> StreamResponse:
    """List organizations and their members."""
    return _organizations(call)


def _organizations(
    call: Call, *, status: int = 200, wrong: str = "", errors: Mapping[str, str] = form_errors.NONE
) -> Response:
    wanted = gate.wanted(call)
    with call.hub.store.view() as view:
        found = [each for each in view.scan(Organization) if wanted in each.name]
        part, pager = gate.paged(call, found)
        rows = [
            (each, organizations.members(view, each.name), view.count(Package, each.name))
            for each in part
        ]
    return gate.page(
        "organizations.html",
        status=status,
        found=rows,
        pager_of=pager,
        wanted=wanted,
        wrong=wrong,
        errors=errors,
        roles=organizations.ROLES,
    )


@routes.post("/organizations", allow=gate.CHANGES)
async def create_organization(call: Call) -> StreamResponse:
    """Create an organization with its first administrator."""
    try:
        await call.hub.store.transact(
            organizations.create, call.origin, text(call, "name"), text(call, "admin"), call.now
        )
    except Invalid as error:
        return _organizations(call, status=422, errors=form_errors.sentences(error.errors))
    except NotFound:
        errors = {"admin": form_errors.sentence("unknown user")}
        return _organizations(call, status=422, errors=errors)
    return pages.redirect("/admin/organizations")


@routes.post("/organizations/{name}/members", allow=gate.CHANGES)
async def put_member(call: Call) -> StreamResponse:
    """Add a member, change a role, or remove a member (`role` is empty)."""
    name, who, role = call.path["name"], text(call, "who"), text(call, "role")
    lockouts.check_member_role(call, name, who, role, can_undo=True)
    store, origin, now = call.hub.store, call.origin, call.now
    with store.view() as view:
        there = who in organizations.members(view, name)
    try:
        if not role:
            await store.revoke(organizations.remove_member, origin, name, who, now)
        elif there:
            await store.revoke(organizations.set_role, origin, name, who, role, now)
        else:
            await store.transact(organizations.add_member, origin, name, who, role, now)
    except Invalid as error:
        return _organizations(call, status=422, wrong=form_errors.sentence(error.errors))
    return pages.redirect("/admin/organizations")
