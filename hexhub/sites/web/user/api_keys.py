"""The API keys of the signed-in user: list, create, revoke."""

from __future__ import annotations

from datetime import timedelta
from itertools import islice
from typing import TYPE_CHECKING

from aiohttp.web import StreamResponse

from hexhub.derived import table_scans, time_slices
from hexhub.domain.accounts import permissions, scopes
from hexhub.domain.auth import keys, oauth_clients, tokens
from hexhub.errors import Errors, Invalid
from hexhub.formats.configuration import key_presets
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Account, KeyUse, Membership, Owner, Token
from hexhub.sites.web.common import api_key_forms, form_errors, forms, pages
from hexhub.sites.web.common.api_key_forms import LIFETIMES
from hexhub.sites.web.common.form_pipelines import (
    RECENTLY_AUTHENTICATED,
    SIGNED_IN,
    form_pipeline,
    form_text,
    require_session,
)
from hexhub.sites.web.common.paging import paginate

if TYPE_CHECKING:
    from cluster import View
    from hexhub.domain.core.actors import Actor

routes = Routes(form_pipeline)

FIELDS = f"name, api=API, admin, hub, mcp=MCP, repositor*, docs:*, {api_key_forms.FIELDS}"
CUSTOM = "custom"
"""The form's alternative to a preset. A submission without a preset is also custom."""
ORGANIZATIONS_LINKED_MAX = 10
PACKAGES_LISTED_MAX = 30
"""The number of owned packages that get a checkbox. Others are entered by name."""


@routes.get("/dashboard/keys", allow=SIGNED_IN)
async def index(call: Call) -> StreamResponse:
    """List the user's active API keys."""
    return await _page(call, {})


async def _page(
    call: Call, errors: Errors, *, status: int = 200, created: object = None
) -> StreamResponse:
    store, user = call.hub.store, require_session(call)[0]
    owner = Account.format_user(user.username)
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
        packages = _owned_packages(view, call.actor)
    presets = [
        each
        for each in key_presets.PERSONAL
        if memberships or each not in key_presets.NEED_ORGANIZATION
    ]
    return await pages.long_page(
        "user/dashboard_keys.html",
        status=status,
        rows=[{"key": key, "use": use} for key, use in both],
        pager_of=pager,
        exchanged=exchanged,
        repositories=[row.organization for row in memberships],
        administered=[row.organization for row in memberships if row.role == "admin"][
            :ORGANIZATIONS_LINKED_MAX
        ],
        lifetimes=LIFETIMES,
        presets=[*api_key_forms.preset_options(presets), (CUSTOM, "Custom permissions")],
        packages=packages,
        errors=form_errors.field_messages(errors, resource="permissions", domain="permissions"),
        created=created,
        may_set_up=user.admin,
        in_use=api_key_forms.format_usage(live, uses, call.now),
    )


def _owned_packages(view: View, actor: Actor) -> list[str]:
    """Return the first packages that the user owns, as `REPOSITORY/NAME`."""
    return [
        f"{row.repository}/{row.package}"
        for row in islice(view.find(Owner, "user", actor.name or ""), PACKAGES_LISTED_MAX)
        if permissions.is_owner(view, actor, row.repository, row.package, "maintainer")
    ]


@routes.post("/dashboard/keys", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Create API key", fields=FIELDS, accepts_round_trip=True)
async def create(call: Call) -> StreamResponse:
    """Create a key; only this page shows its secret."""
    hub, days = call.hub, LIFETIMES.get(form_text(call, "days"))
    if form_text(call, "days") not in ("", *LIFETIMES):
        return pages.error(422, "Choose an expiry from the list.")
    secret = hub.new_secret()
    try:
        key = await hub.store.transact(
            keys.create,
            call.origin,
            require_session(call)[1].owner,
            form_text(call, "name"),
            api_key_forms.confirmed(call, _permissions(call)),
            call.now + timedelta(days=days) if days else None,
            hub.secret_hash(secret),
            call.now,
            in_browser=True,
        )
    except Invalid as error:
        return await _page(call, error.errors, status=422)
    return await _page(call, {}, created=await api_key_forms.describe_created(call, key, secret))


def _permissions(call: Call) -> list[dict[str, str | None]]:
    """Return the selected permissions. Raises Invalid if there are none."""
    if (preset := form_text(call, "preset")) not in ("", CUSTOM):
        return api_key_forms.preset_permissions(call, preset, None)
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
        {"domain": domain, "resource": None} for domain in ("mcp", "hub") if domain in call.body
    ]
    for field in call.body:
        domain, colon, name = field.partition(":")
        if domain in ("repository", "docs") and colon:
            found.append({"domain": domain, "resource": name})
    found += [
        {"domain": "package", "resource": name} for name in api_key_forms.selected_packages(call)
    ]
    if form_text(call, "project"):
        found += api_key_forms.preset_permissions(call, key_presets.PROJECT, None)
    if not found:
        raise Invalid({"permissions": "choose at least one"})
    return found


@routes.post("/dashboard/keys/revoke", allow=SIGNED_IN)
@forms.Form("Revoke API key", "API key revoked.", "name=API key", page="/dashboard/keys")
async def revoke(call: Call) -> StreamResponse:
    """Revoke an API key by name."""
    await call.hub.store.transact(
        keys.revoke,
        call.origin,
        require_session(call)[1].owner,
        form_text(call, "name"),
        call.now,
    )
    return pages.redirect("/dashboard/keys")


@routes.post("/dashboard/keys/revoke-all", allow=SIGNED_IN)
@forms.Form("Revoke all API keys", "API keys revoked.", page="/dashboard/keys")
async def revoke_all(call: Call) -> StreamResponse:
    """Revoke every key."""
    await call.hub.store.transact(
        keys.revoke_all, call.origin, require_session(call)[1].owner, call.now
    )
    return pages.redirect("/dashboard/keys")


@routes.post("/dashboard/keys/tokens/{token}/revoke", allow=SIGNED_IN)
@forms.Form("Revoke access token", "Access token revoked.", page="/dashboard/keys")
async def revoke_token(call: Call) -> StreamResponse:
    """Revoke an access token that was issued in exchange for an API key."""
    await call.hub.store.transact(
        tokens.revoke_of_key,
        call.origin,
        require_session(call)[1].owner,
        call.path["token"],
        call.now,
    )
    return pages.redirect("/dashboard/keys")
