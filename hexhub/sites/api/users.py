"""Users."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import users, viewers
from hexhub.domain.core import validation
from hexhub.errors import Forbidden, NotFound
from hexhub.formats.configuration.rate_limits import AUTH
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Organization
from hexhub.sites.api import access, render, user_details
from hexhub.sites.api.pipeline import api
from hexhub.sites.shared.accounts import account_emails

routes = Routes(api)


@routes.post("/users", allow=access.OPEN, group=AUTH)
async def create(call: Call) -> StreamResponse:
    """Register a user, if registration is open."""
    hub = call.hub
    if not hub.registration_open:
        raise Forbidden("registration is closed; ask an administrator")
    password = call.parameter("password")
    validation.check({"password": _password_problem(password, call.body)})
    hashed = await hub.auth.passwords.hash(str(password)) if password else None
    full_name = call.parameter("full_name")
    validation.check({"full_name": validation.full_name(full_name) if full_name else None})
    user = await hub.store.transact(
        users.create,
        call.origin,
        call.parameter("username"),
        _address(call),
        hashed,
        call.now,
        verified=not hub.confirm_addresses,
        full_name=str(full_name) if full_name else None,
    )
    if hub.confirm_addresses and user.primary is not None:
        await account_emails.verify_address(call, user.username, user.primary.address)
    return responses.resource(
        call,
        render.user_full(hub, user),
        status=201,
        location=f"/api/users/{user.username}",
    )


def _password_problem(password: object, body: object) -> str | None:
    if password is None:
        return None
    if problem := validation.password(password):
        return problem
    confirmation = body.get("password_confirmation") if isinstance(body, dict) else None
    matches = confirmation in (None, password)
    return None if matches else "does not match password"


def _address(call: Call) -> object:
    emails = call.parameter("emails")
    if isinstance(emails, list) and emails and isinstance(emails[0], dict):
        return emails[0].get("email")
    return call.parameter("email")


@routes.get("/users/me", allow=access.ACCOUNT)
async def me(call: Call) -> StreamResponse:
    """Return the current user. `mix hex.publish` calls this, and requires `organizations`.

    Organizations are sorted oldest first: users choose one by its number, which must not change
    when they join another.
    """
    user = call.actor.user
    if user is None:
        raise NotFound
    found = sorted(await user_details.organizations(call), key=lambda each: each[0].created_at)
    value = await user_details.with_packages(call, user) | {
        "organizations": [{"name": row.name, "role": role} for row, role in found]
    }
    return await responses.large_resource(call, value, conditional=True, modified=user.updated_at)


@routes.get("/users/{who}", allow=access.VISITOR)
async def show(call: Call) -> StreamResponse:
    """A user by name or public address, or an organization by name."""
    return await _show(call)


@routes.post("/users/{who}/reset", allow=access.OPEN, group=AUTH)
async def reset(call: Call) -> StreamResponse:
    """Email a password reset link. The response does not reveal whether the user exists."""
    await account_emails.reset_password(call, call.path["who"])
    return responses.empty()


@routes.get("/users/{who}/test", allow=access.ACCOUNT, group=AUTH)
async def test(call: Call) -> StreamResponse:
    """Return the user in the path, like `show`. Clients call this to test a credential."""
    return await _show(call)


async def _show(call: Call) -> StreamResponse:
    hub, who = call.hub, call.path["who"]
    with hub.store.view() as view:
        organization = view.get(Organization, who)
        user = None if organization else users.find_public(view, who)
        if user and "@" in who and not viewers.may_see_addresses(call.viewer):
            raise NotFound
    if organization is not None:
        value, modified = render.organization_user(hub, organization), organization.updated_at
    else:
        assert user is not None
        value, modified = await user_details.with_packages(call, user), user.updated_at
    return await responses.large_resource(call, value, conditional=True, modified=modified)
