"""API keys of users and organizations."""

from __future__ import annotations

from datetime import datetime

from aiohttp.web import StreamResponse

from cluster import View
from hexhub.actions.accounts import key_warnings
from hexhub.derived import table_scans, time_slices
from hexhub.domain.accounts import effective_credentials, organizations, permissions
from hexhub.domain.auth import key_permissions, keys
from hexhub.errors import Invalid, NotFound
from hexhub.formats.configuration.rate_limits import AUTH
from hexhub.formats.text.times import parse_utc
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Account
from hexhub.sites.api import access, render
from hexhub.sites.api.pipeline import api
from hexhub.sites.shared.accounts import request_notices

routes = Routes(api)


def _authorize_change(call: Call, view: View) -> str:
    """Authorize a change and return the keys' owner. An organization key needs the admin role."""
    return _owner(call, view, "admin" if call.actor.organization else "write")


def _owner(call: Call, view: View, role: str) -> str:
    """The owner of the keys in this path. Raises NotFound when the actor may not manage them."""
    if "organization" in call.path:
        name = call.path["organization"]
        permissions.require_access(view, call.actor, name, role)
        organizations.find(view, name)
        return Account.format_org(name)
    if call.actor.user is None:
        raise NotFound
    return Account.format_user(call.actor.user.username)


@routes.get("/keys", allow=access.KEY_READER)
@routes.get("/orgs/{organization}/keys", allow=access.KEY_READER)
async def index(call: Call) -> StreamResponse:
    """List active keys by name."""
    hub = call.hub
    with hub.store.view() as view:
        owner = _owner(call, view, "read")
    found = await table_scans.read_in_thread(hub.store, keys.live, owner, call.now)
    value = await time_slices.read(
        hub.store, found, lambda view, key: render.key(hub, view, key, call.actor)
    )
    return await responses.large_resource(call, value)


@routes.get("/keys/{key}", allow=access.KEY_READER)
@routes.get("/orgs/{organization}/keys/{key}", allow=access.KEY_READER)
async def show(call: Call) -> StreamResponse:
    """Return a key."""
    with call.hub.store.view() as view:
        key = keys.find(view, _owner(call, view, "read"), call.path["key"], call.now)
        value = render.key(call.hub, view, key, call.actor)
    return responses.resource(call, value, conditional=True, modified=key.updated_at)


@routes.post("/keys", allow=access.KEY_CREATOR, group=AUTH)
@routes.post("/orgs/{organization}/keys", allow=access.KEY_CREATOR, group=AUTH)
async def create(call: Call) -> StreamResponse:
    """Create a key; only this response contains its secret."""
    hub = call.hub
    with hub.store.view() as view:
        owner = _authorize_change(call, view)
    secret = hub.new_secret()
    key = await hub.store.transact(
        keys.create,
        call.origin,
        owner,
        call.parameter("name"),
        call.parameter("permissions"),
        _parse_expiry(call.parameter("revoke_at")),
        hub.secret_hash(secret),
        call.now,
    )
    with hub.store.view() as view:
        value = render.key(hub, view, key, call.actor, secret)
    await key_warnings.warn_of_missing_dependencies(hub, key)
    # Warnings go in the body: Hex prints a message header, and scripts read the key from its output.
    # The notice of a renamed key is omitted, because the body already has the new name.
    notices = await request_notices.take(call)
    request_notices.add_to_body(value, [each for each in notices if each.level == "warning"])
    location = str(value["url"]).removeprefix(hub.url)
    return responses.resource(call, value, status=201, location=location)


def _parse_expiry(value: object) -> datetime | None:
    if value in (None, ""):
        return None
    try:
        return parse_utc(str(value))
    except ValueError:
        raise Invalid({"revoke_at": "is invalid"}) from None


@routes.delete("/keys/{key}", allow=access.KEY_OWNER)
@routes.delete("/orgs/{organization}/keys/{key}", allow=access.KEY_OWNER)
async def delete(call: Call) -> StreamResponse:
    """Revoke a key and return it, as Hex up to 2.3 requires. A key may always revoke itself."""
    hub = call.hub
    with hub.store.view() as view:
        owner, own = _owner(call, view, "write"), call.actor.key
        # Names are unique only per owner, and users choose the names of their personal keys.
        itself = own is not None and (own.owner, own.name) == (owner, call.path["key"])
        if "organization" in call.path and not itself:  # only a key that the caller could create
            _authorize_change(call, view)
            given = keys.find(view, owner, call.path["key"], call.now).permissions
            _owner(call, view, key_permissions.role_to_grant(call.path["organization"], given))
    key = await hub.store.transact(keys.revoke, call.origin, owner, call.path["key"], call.now)
    with hub.store.view() as view:
        value = render.key(hub, view, key, call.actor)
    return responses.resource(call, value)


@routes.delete("/keys", allow=access.KEY_OWNER)
@routes.delete("/orgs/{organization}/keys", allow=access.KEY_OWNER)
async def delete_all(call: Call) -> StreamResponse:
    """Revoke all keys. Returns the caller's key, or null if the caller used a password."""
    hub = call.hub
    with hub.store.view() as view:
        owner = _owner(call, view, "admin")
    await hub.store.transact(keys.revoke_all, call.origin, owner, call.now)
    asking = call.actor.key
    with hub.store.view() as view:
        shown = asking and (effective_credentials.get_key(view, asking.lookup) or asking)
        value = render.key(hub, view, shown, call.actor) if shown else None
    return responses.resource(call, value)
