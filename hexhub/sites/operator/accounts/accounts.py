"""Operator routes for accounts, API keys and organizations."""

from __future__ import annotations

from dataclasses import asdict
from datetime import datetime, timedelta
from functools import partial
from typing import Literal

from cluster import View
from hexhub.actions.accounts import key_warnings
from hexhub.derived import table_scans
from hexhub.domain.accounts import (
    effective_credentials,
    emails,
    organization_keys,
    organizations,
    sso_confirmation,
    suspension,
    two_factor,
    users,
)
from hexhub.domain.accounts.missing_admins import HUB
from hexhub.domain.auth import keys, similar_keys, typed_keys
from hexhub.domain.core import change_notices, suspension_state, validation
from hexhub.domain.core.change_notices import NoticeKind
from hexhub.domain.core.credential_sources import identity_of_key
from hexhub.domain.core.typed_names import SUGGESTIONS_MAX, Match
from hexhub.domain.lifecycle import accounts
from hexhub.errors import Invalid
from hexhub.formats.repository.download_events import key_identity
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.schema import Account, Key, KeyUse, Organization, User
from hexhub.services.accounts import missing_administrators
from hexhub.sites.operator.framework.paging import list_page, table_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.shapes import MATCH
from hexhub.sites.operator.framework.specs import Query, Spec
from hexhub.sites.shared.accounts import account_emails

routes = Routes(operator_pipeline)

USER = """{username: str, email: str|null, email_verified: bool, admin: bool,
    disabled: bool, suspended_by: [str], password: bool, created_at: time}"""
KEY = """{name: str, identity: str, owner: str, permissions: [str], created_by: str|null,
    revoke_at: time|null, created_at: time, used_at: time|null}"""
RequestedPermission = dict[Literal["domain", "resource"], str | None]


def _user(user: User) -> dict[str, object]:
    return {
        "username": user.username,
        "email": user.primary.address if user.primary else None,
        "email_verified": user.verified,
        "admin": user.admin,
        "disabled": user.disabled,
        "suspended_by": suspension_state.labels(user.suspended_by),
        "password": user.password_hash is not None,
        "created_at": user.created_at,
    }


@routes.post("/users", allow=WRITE)
@Spec(returns={"user": USER, "link": "str|null", "link_signs_in": "bool"}, status=201)
async def create_user(
    call: Call, *, name: str, email: str, password: str | None, admin: bool
) -> object:
    """Create a verified account; without a password, with a link to set one."""
    hub = call.hub
    user = await hub.store.transact(
        users.create,
        operator_origin(call),
        name,
        email,
        await _hash_password(call, password),
        call.now,
        verified=True,
        admin=admin,
    )
    link = (
        None
        if user.password_hash
        else await account_emails.password_link(call, operator_origin(call), user.username)
    )
    signs_in = link is not None and not hub.password_sign_in
    return {"user": _user(user), "link": link, "link_signs_in": signs_in}


@routes.get("/users", allow=READ)
@Spec(
    returns=[(USER, "{two_factor: bool, blocked_since: time|null}")],
    query={"after": str | None},
    paginated=True,
)
async def list_users(call: Call) -> object:
    """Every account."""
    return await table_page(call, User, partial(_listed_user, now=call.now))


def _listed_user(view: View, user: User, now: datetime) -> dict[str, object]:
    return _user(user) | {
        "two_factor": two_factor.enabled(view, user.username) is not None,
        "blocked_since": sso_confirmation.blocked_since(view, user.username, now),
    }


@routes.post("/users/{name}/password", allow=WRITE)
@Spec(returns={"user~": USER, "link": "str|null"})
async def set_password(call: Call, *, password: str | None) -> object:
    """Set a password, or create a link to set one."""
    hub, name = call.hub, call.path["name"]
    hashed = await _hash_password(call, password)
    if hashed is None:
        return {"link": await account_emails.password_link(call, operator_origin(call), name)}
    user = await hub.store.transact(
        users.set_password, operator_origin(call), name, hashed, call.now
    )
    return {"user": _user(user), "link": None}


@routes.post("/users/{name}/verify-email", allow=WRITE)
@Spec(returns="{username: str, email: str, verified: bool}")
async def verify_email(call: Call, *, email: str | None) -> object:
    """Mark an email address as verified: `email`, or the primary one."""
    name = call.path["name"]
    address = await call.hub.store.transact(
        emails.mark_verified, operator_origin(call), name, email, call.now, proven=True
    )
    return {"username": name, "email": address, "verified": True}


@routes.post("/users/{name}/disable", allow=WRITE)
@Spec(returns={"user": USER})
async def disable_user(call: Call) -> object:
    """Disable an account and revoke its keys."""
    user = await call.hub.store.transact(
        users.disable, operator_origin(call), call.path["name"], call.now
    )
    return {"user": _user(user)}


@routes.post("/users/{name}/enable", allow=WRITE)
@Spec(returns={"user": USER})
async def enable_user(call: Call) -> object:
    """Enable an account again."""
    user = await call.hub.store.transact(
        users.enable, operator_origin(call), call.path["name"], call.now
    )
    return {"user": _user(user)}


@routes.post("/users/{name}/suspend", allow=WRITE)
@Spec(returns={"user": USER})
async def suspend_user(call: Call) -> object:
    """Suspend an account and its keys."""
    user = await call.hub.store.transact(
        suspension.suspend, operator_origin(call), call.path["name"], call.now
    )
    return {"user": _user(user)}


@routes.post("/users/{name}/resume", allow=WRITE)
@Spec(returns={"user": USER, "deleted_user~": "str"})
async def resume_user(call: Call) -> object:
    """Resume a suspended account and its keys, or lift the suspension of a deleted account."""
    user = await call.hub.store.transact(
        accounts.resume, operator_origin(call), call.path["name"], call.now
    )
    if isinstance(user, User):
        _warn_of_block(call, user.username, "this account")
        return {"user": _user(user)}
    # Released programs read `user`.
    blank = User(username=user.username, created_at=user.deleted_at, updated_at=user.deleted_at)
    return {"user": _user(blank), "deleted_user": user.username}


@routes.post("/users/{name}/admin", allow=WRITE)
@Spec(returns={"user": USER})
async def set_admin(call: Call, *, admin: bool = True) -> object:
    """Grant or revoke the hub administrator role."""
    user = await call.hub.store.transact(
        users.set_admin, operator_origin(call), call.path["name"], admin, call.now
    )
    return {"user": _user(user)}


async def _hash_password(call: Call, password: str | None) -> str | None:
    if password is None:
        return None
    validation.check({"password": validation.password(password)})
    return await call.hub.auth.passwords.hash(password)


def _owner(view: View, user: str | None, org: str | None) -> str:
    """`user:NAME` or `org:NAME` from the fields `user` or `org`."""
    if org:
        return Account.format_org(organizations.find(view, org).name)
    if user:
        return Account.format_user(users.find(view, user).username)
    raise Invalid({"user": "specify the key's owner: a user or an organization"})


def _key(view: View, key: Key) -> dict[str, object]:
    use = view.get(KeyUse, key.lookup)
    return {
        "name": key.name,
        "identity": identity_of_key(key),
        "owner": key.owner,
        "permissions": [
            f"{p.domain}:{p.resource}" if p.resource else p.domain for p in key.permissions
        ],
        "created_by": key.made_by or None,
        "revoke_at": key.revoke_at,
        "created_at": key.created_at,
        "used_at": use.used_at if use else None,
    }


@routes.post("/keys", allow=WRITE)
@Spec(returns={"key": KEY, "secret": "str", "warnings": "[str]"}, status=201, may_be_empty=("org",))
async def create_key(
    call: Call,
    *,
    name: str,
    user: str | None,
    org: str | None,
    permissions: list[RequestedPermission] | None,
    expires_s: int | None,
) -> object:
    """Create a key; only this response contains its secret."""
    hub = call.hub
    with hub.store.view() as view:
        owner = _owner(view, user, org)
    secret = hub.new_secret()
    key = await hub.store.transact(
        keys.create,
        operator_origin(call),
        owner,
        name,
        permissions,
        _expiry_time(call.now, expires_s),
        hub.secret_hash(secret),
        call.now,
    )
    await key_warnings.warn_of_missing_dependencies(hub, key)
    if user:
        _warn_of_block(call, Account(owner).name, "this key")
    with hub.store.view() as view:
        return {"key": _key(view, key), "secret": secret, "warnings": []}


def _warn_of_block(call: Call, username: str, subject: str) -> None:
    with call.hub.store.view() as view:
        if sso_confirmation.is_blocked(view, username, call.now):
            change_notices.warn(
                NoticeKind.SSO_LOCKOUT,
                f"The SSO requirement blocks {subject} until {username} signs in with SSO. "
                f"For a bot, or if SSO is unavailable, run: hexhub sso exempt {username}",
            )


def _expiry_time(now: datetime, good_for_s: int | None) -> datetime | None:
    if good_for_s is None:
        return None
    try:
        return now + timedelta(seconds=good_for_s)
    except OverflowError:
        raise Invalid({"expires": "is too far in the future"}) from None


@routes.get("/keys", allow=READ)
@Spec(returns=[KEY], paginated=True)
async def list_keys(
    call: Call,
    *,
    user: Query[str | None],
    org: Query[str | None],
    id: Query[str | None],
    all: Query[bool],
) -> object:
    """List an owner's active keys, `all` of them, or the active key that has this `id`."""
    if all and not (user or org or id):
        return list_page(
            call, await table_scans.read_in_thread(call.hub.store, _all_keys, call.now)
        )
    if id:
        found = await _select_key(call, user, org, id)
        with call.hub.store.view() as view:
            return list_page(call, [_key(view, found)])
    with call.hub.store.view() as view:
        owner = _owner(view, user, org)
        return list_page(call, [_key(view, key) for key in keys.live(view, owner, call.now)])


def _all_keys(view: View, now: datetime) -> list[dict[str, object]]:
    current = (effective_credentials.key(view, key) for key in view.scan(Key))
    live = (key for key in current if not key.revoked(now))
    return [_key(view, key) for key in sorted(live, key=lambda key: (key.owner, key.name))]


async def _select_key(call: Call, user: str | None, org: str | None, text: str) -> Key:
    """Return the active key with this name or ID. An ID needs no owner. Raises NotFound."""
    store = call.hub.store
    with store.view() as view:
        owner = _owner(view, user, org) if user or org or not key_identity(text) else None
    return await table_scans.read_in_thread(store, typed_keys.find, owner, text, call.now)


@routes.delete("/keys/{name}", allow=WRITE)
@Spec(returns=({"key": KEY}, MATCH), may_be_empty=("org",))
async def revoke_key(call: Call, *, user: Query[str | None], org: Query[str | None]) -> object:
    """Revoke a key by its name or ID. `suggestions` names its namesakes that still work."""
    name = call.path["name"]
    if key_identity(name):
        found = await _select_key(call, user, org, name)
        owner, name = found.owner, found.name
    else:
        with call.hub.store.view() as view:
            owner = _owner(view, user, org)
    key = await call.hub.store.transact(keys.revoke, operator_origin(call), owner, name, call.now)
    similar = await table_scans.read_in_thread(call.hub.store, similar_keys.find, key, call.now)
    match = Match([key.name], [each.name for each in similar[:SUGGESTIONS_MAX]])
    with call.hub.store.view() as view:
        return {"key": _key(view, key)} | asdict(match)


@routes.post("/keys/{name}/permissions", allow=WRITE)
@Spec(returns={"key": KEY, "warnings": "[str]"}, may_be_empty=("org",))
async def change_permissions(
    call: Call,
    *,
    user: str | None,
    org: str | None,
    permission: RequestedPermission,
    remove: bool,
) -> object:
    """Grant a key another permission, or remove one (`remove`)."""
    hub = call.hub
    with hub.store.view() as view:
        owner = _owner(view, user, org)
    change = keys.withdraw if remove else keys.grant
    key = await hub.store.transact(
        change, operator_origin(call), owner, call.path["name"], permission, call.now
    )
    await key_warnings.warn_of_missing_dependencies(hub, key)
    with hub.store.view() as view:
        return {"key": _key(view, key), "warnings": []}


@routes.get("/keys/narrowed", allow=READ)
@Spec(returns="[{organization: str, name: str, restore_command: str}]", paginated=True)
async def narrowed_keys(hub: Hub) -> object:
    """List organization keys that lost administrative access in an upgrade."""
    found = await table_scans.read_in_thread(hub.store, organization_keys.narrowed_keys, hub.now())
    return [
        {
            "organization": Account(key.owner).name,
            "name": key.name,
            "restore_command": organization_keys.grant_command(key),
        }
        for key in found
    ]


@routes.post("/orgs", allow=WRITE)
@Spec(returns="{name: str}", status=201)
async def create_organization(call: Call, *, name: str, admin: str) -> object:
    """Create an organization with its private repository."""
    organization = await call.hub.store.transact(
        organizations.create, operator_origin(call), name, admin, call.now
    )
    return {"name": organization.name}


@routes.get("/orgs", allow=READ)
@Spec(
    returns="[{name: str, members: {'*': str}, created_at: time}]",
    query={"after": str | None},
    paginated=True,
)
async def list_organizations(call: Call) -> object:
    """Every organization with its members."""
    return await table_page(call, Organization, _organization)


def _organization(view: View, row: Organization) -> dict[str, object]:
    members = organizations.members(view, row.name)
    return {"name": row.name, "members": members, "created_at": row.created_at}


@routes.get("/unattended", allow=READ)
@Spec(returns="[{name: str, hub: bool}]", paginated=True)
async def without_administrators(hub: Hub) -> object:
    """List the organizations, and the hub itself, that have no active administrator."""
    found = await missing_administrators.find(hub.store, hub.now())
    return [{"name": name, "hub": name == HUB} for name in found]


@routes.get("/public-key", allow=READ)
@Spec(returns="{pem: str, fingerprint: str}")
async def public_key(hub: Hub) -> object:
    """The hub's key and fingerprint."""
    return {"pem": hub.keys.public_key_pem.decode(), "fingerprint": hub.keys.fingerprint}
