"""Operator routes for accounts, API keys and organizations."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timedelta

from aiohttp.web import StreamResponse

from cluster import View
from hexhub.domain.accounts import emails, organization_keys, organizations, suspension, users
from hexhub.domain.accounts.missing_admins import HUB
from hexhub.domain.auth import keys
from hexhub.domain.core import validation
from hexhub.domain.sso import managed_accounts
from hexhub.errors import Invalid
from hexhub.http import parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Key, KeyUse, Organization, User
from hexhub.sites.operator.paging import list_response, table_response
from hexhub.sites.operator.pipeline import (
    READ,
    WRITE,
    json_response,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec
from hexhub.sites.shared import account_emails
from hexhub.tasks import missing_administrators

routes = Routes(operator_pipeline)


def _user(user: User) -> dict[str, object]:
    return {
        "username": user.username,
        "email": user.primary.address if user.primary else None,
        "email_verified": user.verified,
        "admin": user.admin,
        "disabled": user.disabled,
        "suspended_by": user.suspended_by,
        "password": user.password_hash is not None,
        "created_at": user.created_at,
    }


@routes.post("/users", allow=WRITE)
@Spec(body={"name": str, "email": str, "password": str | None, "admin": bool}, status=201)
async def create_user(call: Call) -> StreamResponse:
    """Create a verified account; without a password, with a link to set one."""
    body, hub = call.body, call.hub
    user = await hub.store.transact(
        users.create,
        operator_origin(call),
        body.get("name"),
        body.get("email"),
        await _hash_password(call),
        call.now,
        verified=True,
        admin=parameters.flag(call, "admin"),
    )
    link = (
        None
        if user.password_hash
        else await account_emails.password_link(call, operator_origin(call), user.username)
    )
    signs_in = link is not None and not hub.password_sign_in
    return json_response({"user": _user(user), "link": link, "link_signs_in": signs_in}, 201)


@routes.get("/users", allow=READ)
@Spec(query={"after": str | None}, paginated=True)
async def list_users(call: Call) -> StreamResponse:
    """Every account."""
    return await table_response(call, User, lambda _, user: _user(user))


@routes.post("/users/{name}/password", allow=WRITE)
@Spec(body={"password": str | None})
async def set_password(call: Call) -> StreamResponse:
    """Set a password, or create a link to set one."""
    hub, name = call.hub, call.path["name"]
    hashed = await _hash_password(call)
    if hashed is None:
        return json_response(
            {"link": await account_emails.password_link(call, operator_origin(call), name)}
        )
    user = await hub.store.transact(
        users.set_password, operator_origin(call), name, hashed, call.now
    )
    return json_response({"user": _user(user), "link": None})


@routes.post("/users/{name}/verify-email", allow=WRITE)
@Spec(body={"email": str | None})
async def verify_email(call: Call) -> StreamResponse:
    """Mark an email address as verified: `email`, or the primary one."""
    name, given = call.path["name"], call.body.get("email")
    address = await call.hub.store.transact(
        emails.mark_verified,
        operator_origin(call),
        name,
        None if given is None else str(given),
        call.now,
        proven=True,
    )
    return json_response({"username": name, "email": address, "verified": True})


@routes.post("/users/{name}/disable", allow=WRITE)
async def disable_user(call: Call) -> StreamResponse:
    """Disable an account and revoke its keys."""
    user = await call.hub.store.transact(
        users.disable, operator_origin(call), call.path["name"], call.now
    )
    return json_response({"user": _user(user)})


@routes.post("/users/{name}/enable", allow=WRITE)
async def enable_user(call: Call) -> StreamResponse:
    """Enable an account again."""
    user = await call.hub.store.transact(
        users.enable, operator_origin(call), call.path["name"], call.now
    )
    return json_response({"user": _user(user)})


@routes.post("/users/{name}/suspend", allow=WRITE)
async def suspend_user(call: Call) -> StreamResponse:
    """Suspend an account and its keys."""
    user = await call.hub.store.transact(
        suspension.suspend, operator_origin(call), call.path["name"], call.now
    )
    return json_response({"user": _user(user)})


@routes.post("/users/{name}/resume", allow=WRITE)
async def resume_user(call: Call) -> StreamResponse:
    """Resume a suspended account and its keys."""
    user = await call.hub.store.transact(
        managed_accounts.resume, operator_origin(call), call.path["name"], call.now
    )
    return json_response({"user": _user(user)})


@routes.post("/users/{name}/admin", allow=WRITE)
@Spec(body={"admin": bool})
async def set_admin(call: Call) -> StreamResponse:
    """Grant or revoke the hub administrator role."""
    admin = parameters.flag(call, "admin", default=True)
    user = await call.hub.store.transact(
        users.set_admin, operator_origin(call), call.path["name"], admin, call.now
    )
    return json_response({"user": _user(user)})


async def _hash_password(call: Call) -> str | None:
    password = call.body.get("password")
    if password is None:
        return None
    validation.check({"password": validation.password(password)})
    return await call.hub.auth.passwords.hash(str(password))


def _owner(view: View, values: Mapping[str, object]) -> str:
    """`user:NAME` or `org:NAME` from the fields `user` or `org`."""
    if org := values.get("org"):
        return f"org:{organizations.find(view, str(org)).name}"
    if user := values.get("user"):
        return f"user:{users.find(view, str(user)).username}"
    raise Invalid({"user": "specify the key's owner: a user or an organization"})


def _key(view: View, key: Key) -> dict[str, object]:
    use = view.get(KeyUse, key.lookup)
    return {
        "name": key.name,
        "permissions": [
            f"{p.domain}:{p.resource}" if p.resource else p.domain for p in key.permissions
        ],
        "made_by": key.made_by or None,
        "revoke_at": key.revoke_at,
        "created_at": key.created_at,
        "used_at": use.used_at if use else None,
    }


@routes.post("/keys", allow=WRITE)
@Spec(
    body={
        "name": str,
        "user": str | None,
        "org": str | None,
        "permissions": list[dict[str, str | None]] | None,
        "expires_s": int | None,
    },
    status=201,
)
async def create_key(call: Call) -> StreamResponse:
    """Create a key; only this response contains its secret."""
    hub, body = call.hub, call.body
    with hub.store.view() as view:
        owner = _owner(view, body)
    secret = hub.new_secret()
    key = await hub.store.transact(
        keys.create,
        operator_origin(call),
        owner,
        body.get("name"),
        body.get("permissions"),
        _expiry_time(call.now, body.get("expires_s")),
        hub.secret_hash(secret),
        call.now,
    )
    with hub.store.view() as view:
        return json_response({"key": _key(view, key), "secret": secret}, 201)


def _expiry_time(now: datetime, good_for_s: object) -> datetime | None:
    if not isinstance(good_for_s, int):
        return None
    try:
        return now + timedelta(seconds=good_for_s)
    except OverflowError:
        raise Invalid({"expires": "is too far in the future"}) from None


@routes.get("/keys", allow=READ)
@Spec(query={"user": str | None, "org": str | None}, paginated=True)
async def list_keys(call: Call) -> StreamResponse:
    """List an owner's active keys."""
    with call.hub.store.view() as view:
        owner = _owner(view, call.query)
        return list_response(call, [_key(view, key) for key in keys.live(view, owner, call.now)])


@routes.delete("/keys/{name}", allow=WRITE)
@Spec(query={"user": str | None, "org": str | None})
async def revoke_key(call: Call) -> StreamResponse:
    """Revoke a key."""
    with call.hub.store.view() as view:
        owner = _owner(view, call.query)
    key = await call.hub.store.transact(
        keys.revoke, operator_origin(call), owner, call.path["name"], call.now
    )
    with call.hub.store.view() as view:
        return json_response({"key": _key(view, key)})


@routes.post("/keys/{name}/permissions", allow=WRITE)
@Spec(
    body={
        "user": str | None,
        "org": str | None,
        "permission": dict[str, str | None],
        "remove": bool,
    }
)
async def change_permissions(call: Call) -> StreamResponse:
    """Grant a key another permission, or remove one (`remove`)."""
    hub, body = call.hub, call.body
    with hub.store.view() as view:
        owner = _owner(view, body)
    change = keys.withdraw if parameters.flag(call, "remove") else keys.grant
    key = await hub.store.transact(
        change, operator_origin(call), owner, call.path["name"], body.get("permission"), call.now
    )
    with hub.store.view() as view:
        return json_response({"key": _key(view, key)})


@routes.get("/keys/narrowed", allow=READ)
@Spec(paginated=True)
async def narrowed_keys(call: Call) -> StreamResponse:
    """List organization keys that lost administrative access in an upgrade."""
    with call.hub.store.view() as view:
        return list_response(
            call,
            [
                {
                    "organization": key.owner.partition(":")[2],
                    "name": key.name,
                    "allow_again": organization_keys.grant_command(key),
                }
                for key in organization_keys.narrowed_keys(view, call.now)
            ],
        )


@routes.post("/orgs", allow=WRITE)
@Spec(body={"name": str, "admin": str}, status=201)
async def create_organization(call: Call) -> StreamResponse:
    """Create an organization with its private repository."""
    admin = call.body.get("admin")
    if not isinstance(admin, str):
        raise Invalid({"admin": validation.BLANK})
    organization = await call.hub.store.transact(
        organizations.create, operator_origin(call), call.body.get("name"), admin, call.now
    )
    return json_response({"name": organization.name}, 201)


@routes.get("/orgs", allow=READ)
@Spec(query={"after": str | None}, paginated=True)
async def list_organizations(call: Call) -> StreamResponse:
    """Every organization with its members."""
    return await table_response(call, Organization, _organization)


def _organization(view: View, row: Organization) -> dict[str, object]:
    members = organizations.members(view, row.name)
    return {"name": row.name, "members": members, "created_at": row.created_at}


@routes.get("/unattended", allow=READ)
@Spec(paginated=True)
async def without_administrators(call: Call) -> StreamResponse:
    """List the organizations, and the hub itself, that have no active administrator."""
    found = await missing_administrators.find(call.hub.store)
    return list_response(call, [{"name": name, "hub": name == HUB} for name in found])


@routes.get("/public-key", allow=READ)
async def public_key(call: Call) -> StreamResponse:
    """The hub's key and fingerprint."""
    return json_response(
        {"pem": call.hub.keys.public_key_pem.decode(), "fingerprint": call.hub.keys.fingerprint}
    )
