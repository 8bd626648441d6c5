"""The API keys of the signed-in user: list, create, revoke."""

from __future__ import annotations

from datetime import timedelta

from aiohttp.web import StreamResponse

from hexhub.derived import table_scans, time_slices
from hexhub.domain.accounts import permissions, scopes
from hexhub.domain.auth import keys, oauth_clients, tokens
from hexhub.errors import Errors, Invalid
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import KeyUse, Membership, Token
from hexhub.sites.web.common import api_key_forms, pages
from hexhub.sites.web.common.form_pipelines import (
    RECENTLY_AUTHENTICATED,
    SIGNED_IN,
    form_pipeline,
    form_text,
    require_session,
)
from hexhub.sites.web.common.paging import paginate

routes = Routes(form_pipeline)

LIFETIMES = {"": None, "30": 30, "90": 90, "365": 365}
"""The form's expiry options, in days."""


@routes.get("/dashboard/keys", allow=SIGNED_IN)
async def index(call: Call) -> StreamResponse:
    """List the user's active API keys."""
    return await _page(call, {})


async def _page(
    call: Call, errors: Errors, *, status: int = 200, made: object = None
) -> StreamResponse:
    store, user = call.hub.store, require_session(call)[0]
    owner = f"user:{user.username}"
    live = await table_scans.read_in_thread(store, keys.live, owner, call.now)
    uses = await time_slices.read(store, live, lambda view, key: view.get(KeyUse, key.lookup))
    both, pager = paginate(call, list(zip(live, uses, strict=True)), "/dashboard/keys?")
    held = await table_scans.collect_rows(store, Token, owner, index="owner")
    memberships = await table_scans.collect_rows(store, Membership, user.username, index="user")
    valid = await table_scans.read_in_thread(store, tokens.live_of_keys, held, call.now)
    with store.view() as view:
        exchanged = [
            {"token": token, "key": key, "client": oauth_clients.get_client(view, token.client)}
            for token, key in valid
        ]
    return await pages.long_page(
        "user/dashboard_keys.html",
        status=status,
        rows=[{"key": key, "use": use} for key, use in both],
        pager_of=pager,
        exchanged=exchanged,
        repositories=[row.organization for row in memberships],
        lifetimes=LIFETIMES,
        errors=errors,
        made=made,
        may_set_up=user.admin,
        in_use=api_key_forms.format_usage(live, uses, call.now),
        once=call.hub.new_token(),
    )


@routes.post("/dashboard/keys", allow=RECENTLY_AUTHENTICATED)
async def create(call: Call) -> StreamResponse:
    """Create a key; only this page shows its secret."""
    hub, days = call.hub, LIFETIMES.get(form_text(call, "days"))
    if form_text(call, "days") not in ("", *LIFETIMES):
        return pages.error(422, "Choose an expiry from the list.")
    try:
        secret, key = api_key_forms.idempotent_secret(call)
        if key is None:
            made = await hub.store.transact(
                keys.create,
                call.origin,
                f"user:{require_session(call)[0].username}",
                form_text(call, "name"),
                _permissions(call),
                call.now + timedelta(days=days) if days else None,
                hub.secret_hash(secret),
                call.now,
                in_browser=True,
            )
            key = made
    except Invalid as error:
        return await _page(call, error.errors, status=422)
    return await _page(call, {}, made={"name": key.name, "secret": secret})


def _permissions(call: Call) -> list[dict[str, str | None]]:
    """Return the selected permissions. Raises Invalid if there are none."""
    found: list[dict[str, str | None]] = []
    api = form_text(call, "api")
    if api == "all":
        found.append({"domain": "api", "resource": None})
    elif api in ("read", "write"):
        found.append({"domain": "api", "resource": api})
    if (admin := form_text(call, "admin")) in scopes.ADMIN_SCOPES:
        found.append({"domain": scopes.ADMIN, "resource": scopes.permission(admin).resource})
    if "repositories" in call.body:
        found.append({"domain": "repositories", "resource": None})
    found += [
        {"domain": domain, "resource": None}
        for domain in (permissions.ASSISTANT, permissions.HUB_CONFIG)
        if domain in call.body
    ]
    for field in call.body:
        domain, colon, name = field.partition(":")
        if domain in ("repository", "docs", "package") and colon:
            found.append({"domain": domain, "resource": name})
    if project := form_text(call, "project"):
        found.append(
            {**api_key_forms.project_permission(form_text(call, "project_organization"), project)}
        )
    if not found:
        raise Invalid({"permissions": "choose at least one"})
    return found


@routes.post("/dashboard/keys/revoke", allow=SIGNED_IN)
async def revoke(call: Call) -> StreamResponse:
    """Revoke an API key by name."""
    await call.hub.store.revoke(
        keys.revoke,
        call.origin,
        f"user:{require_session(call)[0].username}",
        form_text(call, "name"),
        call.now,
    )
    return pages.redirect("/dashboard/keys")


@routes.post("/dashboard/keys/revoke-all", allow=SIGNED_IN)
async def revoke_all(call: Call) -> StreamResponse:
    """Revoke every key."""
    await call.hub.store.revoke(
        keys.revoke_all, call.origin, f"user:{require_session(call)[0].username}", call.now
    )
    return pages.redirect("/dashboard/keys")


@routes.post("/dashboard/keys/tokens/{token}/revoke", allow=SIGNED_IN)
async def revoke_token(call: Call) -> StreamResponse:
    """Revoke an access token that was issued in exchange for an API key."""
    await call.hub.store.revoke(
        tokens.revoke_of_key,
        call.origin,
        f"user:{require_session(call)[0].username}",
        call.path["token"],
        call.now,
    )
    return pages.redirect("/dashboard/keys")
