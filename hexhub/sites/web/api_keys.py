"""The API keys of the signed-in user: list, create, revoke."""

from __future__ import annotations

from datetime import timedelta

from aiohttp.web import StreamResponse

from hexhub.derived import table_scans, turns
from hexhub.domain import clients, keys, permissions, tokens
from hexhub.errors import Errors, Invalid
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Key, KeyUse, Membership, Token
from hexhub.sites.web import key_facts, pages
from hexhub.sites.web.account import CONFIRMED, PERSON, forms, signed_in, text
from hexhub.sites.web.paging import paged

routes = Routes(forms)

LIFETIMES = {"": None, "30": 30, "90": 90, "365": 365}
"""The form's expiry options, in days."""


@routes.get("/dashboard/keys", allow=PERSON)
async def index(call: Call) -> StreamResponse:
    """List the user's active API keys."""
    return await _page(call, {})


async def _page(
    call: Call, errors: Errors, *, status: int = 200, made: object = None
) -> StreamResponse:
    store, user = call.hub.store, signed_in(call)[0]
    owner = f"user:{user.username}"
    found = await table_scans.listed(store, Key, owner, index="owner")
    live = [key for key in found if not key.revoked(call.now)]
    uses = await turns.read(store, live, lambda view, key: view.get(KeyUse, key.lookup))
    both, pager = paged(call, list(zip(live, uses, strict=True)), "/dashboard/keys?")
    held = await table_scans.listed(store, Token, owner, index="owner")
    memberships = await table_scans.listed(store, Membership, user.username, index="user")
    with store.view() as view:
        exchanged = [
            {"token": token, "key": key, "client": clients.known(view, token.client)}
            for token, key in tokens.live_of_keys(view, held, call.now)
        ]
    return await pages.long_page(
        "dashboard_keys.html",
        status=status,
        rows=[{"key": key, "use": use} for key, use in both],
        pager_of=pager,
        exchanged=exchanged,
        repositories=[row.organization for row in memberships],
        lifetimes=LIFETIMES,
        errors=errors,
        made=made,
        may_set_up=user.admin,
        in_use=key_facts.in_words(live, uses, call.now),
        once=call.hub.new_token(),
    )


@routes.post("/dashboard/keys", allow=CONFIRMED)
async def create(call: Call) -> StreamResponse:
    """Create a key; only this page shows its secret."""
    hub, days = call.hub, LIFETIMES.get(text(call, "days"))
    if text(call, "days") not in ("", *LIFETIMES):
        return pages.error(422, "Choose an expiry from the list.")
    try:
        secret, key = key_facts.secret_of_form(call)
        if key is None:
            made = await hub.store.transact(
                keys.create,
                call.origin,
                f"user:{signed_in(call)[0].username}",
                text(call, "name"),
                _permissions(call),
                call.now + timedelta(days=days) if days else None,
                hub.secret_hash(secret),
                call.now,
            )
            key = made
    except Invalid as error:
        return await _page(call, error.errors, status=422)
    return await _page(call, {}, made={"name": key.name, "secret": secret})


def _permissions(call: Call) -> list[dict[str, str | None]]:
    """Return the selected permissions. Raises Invalid if there are none."""
    found: list[dict[str, str | None]] = []
    api = text(call, "api")
    if api == "all":
        found.append({"domain": "api", "resource": None})
    elif api in ("read", "write"):
        found.append({"domain": "api", "resource": api})
    if "repositories" in call.body:
        found.append({"domain": "repositories", "resource": None})
    found += [
        {"domain": domain, "resource": None}
        for domain in (permissions.ASSISTANT, permissions.SET_UP)
        if domain in call.body
    ]
    for field in call.body:
        domain, colon, name = field.partition(":")
        if domain in ("repository", "docs", "package") and colon:
            found.append({"domain": domain, "resource": name})
    if project := text(call, "project"):
        found.append({**key_facts.project_permission(text(call, "project_organization"), project)})
    if not found:
        raise Invalid({"permissions": "choose at least one"})
    return found


@routes.post("/dashboard/keys/revoke", allow=PERSON)
async def revoke(call: Call) -> StreamResponse:
    """Revoke an API key by name."""
    await call.hub.store.revoke(
        keys.revoke,
        call.origin,
        f"user:{signed_in(call)[0].username}",
        text(call, "name"),
        call.now,
    )
    return pages.redirect("/dashboard/keys")


@routes.post("/dashboard/keys/revoke-all", allow=PERSON)
async def revoke_all(call: Call) -> StreamResponse:
    """Revoke every key."""
    await call.hub.store.revoke(
        keys.revoke_all, call.origin, f"user:{signed_in(call)[0].username}", call.now
    )
    return pages.redirect("/dashboard/keys")


@routes.post("/dashboard/keys/tokens/{token}/revoke", allow=PERSON)
async def revoke_token(call: Call) -> StreamResponse:
    """Revoke an access token that was issued in exchange for an API key."""
    await call.hub.store.revoke(
        tokens.revoke_of_key,
        call.origin,
        f"user:{signed_in(call)[0].username}",
        call.path["token"],
        call.now,
    )
    return pages.redirect("/dashboard/keys")
