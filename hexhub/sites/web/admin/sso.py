"""The SSO administration page: settings, group mappings, failures and test sign-in."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

import msgspec
from aiohttp.web import Response, StreamResponse

from cluster import Transaction, View
from hexhub.actions.accounts import sso_requirement, sso_status
from hexhub.domain.accounts import users
from hexhub.domain.accounts.memberships import HUB, ROLES
from hexhub.domain.sso import group_roles, identities, requirement, scim
from hexhub.errors import Invalid, NotFound
from hexhub.formats.text.times import describe_duration
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import GroupMapping, Organization, User
from hexhub.services.oidc.sso_client import ProviderSettings, SignInResult
from hexhub.services.sso import sso_blocks
from hexhub.services.sso.sso_group_roles import apply_removal, apply_to_all
from hexhub.sites.web.admin import pipeline
from hexhub.sites.web.common import edit_forms, form_errors, lockouts, pages
from hexhub.sites.web.common.form_pipelines import form_text

routes = Routes(pipeline.administration)

ADDRESS = "/admin/sso"
GAPS_SHOWN = 100
NO_ERRORS: Mapping[str, str] = {}


@dataclass(frozen=True, slots=True)
class SignInPreview:
    """The account and roles that a test sign-in would produce."""

    lets_in: bool
    account: str
    rights: list[tuple[str, str]]
    """(group, role) pairs for the mapped groups."""
    others: tuple[str, ...]
    """Groups without a mapping."""
    unknown: str
    """The reason that the groups could not be determined, or an empty string."""
    without_claim: bool
    """Whether the groups claim is missing and treated as an empty list."""
    asks_again: bool
    is_watched: bool


@routes.get("/sso", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """Show the effective settings, group mappings and recent failures."""
    return _page(call, gaps=await sso_status.load(call.hub))


def _page(call: Call, *, status: int = 200, **values: Any) -> Response:
    hub = call.hub
    with hub.store.view() as view:
        mappings = [(row, group_roles.format_role(row)) for row in group_roles.mappings(view)]
        organizations = [row.name for row in view.scan(Organization)]
        failures = hub.auth.sso.failures.latest(view, call.now)
    settings = hub.auth.sso.settings
    shown: dict[str, Any] = {
        "here": ADDRESS,
        "provider": settings,
        "facts": _setting_rows(call, settings) if settings else (),
        "mappings": mappings,
        "places": [*((name, name) for name in organizations), ("", "this hub")],
        "roles": ROLES if organizations else ("admin",),
        "failures": failures,
        "gaps": None,
        "gaps_shown": GAPS_SHOWN,
        "redirect_uri": f"{hub.url}/login/sso/callback",
        "errors": NO_ERRORS,
        "claims": None,
        "meaning": None,
        "test_failure": None,
    }
    return pipeline.page("sso.html", status=status, **(shown | values))


def _setting_rows(call: Call, settings: ProviderSettings) -> tuple[tuple[str, str, str], ...]:
    """Return (label, value, environment variable) for each setting."""
    missing = {
        "auto": "treat as no groups, once the provider has sent the claim",
        "keep": "keep existing roles",
        "none": "treat as no groups",
    }[settings.missing_groups]
    interval = describe_duration(int(settings.recheck.total_seconds())).removeprefix("1 ")
    recheck = f"every {interval}" if settings.recheck else "never"
    grace = describe_duration(int(settings.grace.total_seconds())) if settings.grace else "none"
    return (
        ("Name", settings.name, "HEXHUB_OIDC_NAME"),
        ("Issuer", settings.issuer, "HEXHUB_OIDC_ISSUER"),
        ("Client ID", settings.client_id, "HEXHUB_OIDC_CLIENT_ID"),
        ("Client secret", "set" if settings.client_secret else "none", "HEXHUB_OIDC_CLIENT_SECRET"),
        ("Redirect URI", f"{call.hub.url}/login/sso/callback", ""),
        ("Scopes", " ".join(settings.scopes), "HEXHUB_OIDC_SCOPES"),
        ("Groups claim", settings.groups_claim, "HEXHUB_OIDC_GROUPS_CLAIM"),
        ("Missing groups claim", missing, "HEXHUB_OIDC_MISSING_GROUPS"),
        ("SCIM claim", settings.scim_claim, "HEXHUB_OIDC_SCIM_CLAIM"),
        ("Required group", settings.required_group or "none", "HEXHUB_OIDC_REQUIRED_GROUP"),
        ("Re-check", recheck, "HEXHUB_OIDC_RECHECK"),
        (
            "Password sign-in",
            "enabled" if call.hub.password_sign_in else "disabled",
            "PASSWORD_SIGN_IN",
        ),
        ("Grace period", grace, "HEXHUB_OIDC_GRACE"),
    )


@routes.post("/sso/groups", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Map group", "Group {group} mapped.", "group, organization, role")
async def add_mapping(call: Call) -> StreamResponse:
    """Map a group to a role and apply it to known members immediately."""
    store, organization = call.hub.store, form_text(call, "organization") or HUB
    group, role = form_text(call, "group"), form_text(call, "role")

    def create(tx: Transaction) -> None:
        taken = {(row.group, row.organization): row.role for row in tx.scan(GroupMapping)}
        group_roles.put(tx, call.origin, group, organization, role, call.now)
        if (before := taken.get((group, organization), role)) != role:
            problem = f"The group {group} already has the role {before} in {organization}."
            edit_forms.confirm_replacement(call, problem, ADDRESS)

    try:
        await store.transact(create)
    except Invalid as error:
        return _page(call, status=422, errors=form_errors.field_messages(error.errors))
    await apply_to_all(store, call.now)
    return pages.redirect(ADDRESS)


@routes.post("/sso/groups/remove", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Remove mapping", "Mapping of {group} removed.", "group, right=Role")
async def remove_mapping(call: Call) -> StreamResponse:
    """Remove a group mapping and revoke the role from its members immediately."""
    store, given = call.hub.store, group_roles.parse(form_text(call, "right"))
    group = form_text(call, "group")
    removed = await lockouts.transact(call, group_roles.remove, call.origin, group, given, call.now)
    await apply_removal(store, removed, call.now)
    return pages.redirect(ADDRESS)


@routes.post("/sso/require", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Save SSO requirement", "SSO requirement saved.", "duration")
async def set_requirement(call: Call) -> StreamResponse:
    """Set the SSO requirement's duration, or turn it off."""
    edit_forms.merge(call, {"duration": (await sso_status.load(call.hub)).requirement})
    try:
        duration = sso_requirement.parse(call.hub, form_text(call, "duration"))
    except Invalid as error:
        errors = form_errors.field_messages(error.errors)
        return _page(call, status=422, gaps=await sso_status.load(call.hub), errors=errors)
    await sso_blocks.record(call.hub.store, call.now)  # the task may not have run since an upgrade
    await lockouts.transact(call, requirement.put, call.origin, duration, call.now)
    return pages.redirect(ADDRESS)


@routes.post("/sso/exempt", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Add exemption", "{username} is exempt from the SSO requirement.", "username")
async def add_exemption(call: Call) -> StreamResponse:
    """Exempt an account from the SSO requirement."""
    username = form_text(call, "username")
    try:
        await call.hub.store.transact(requirement.exempt_account, call.origin, username, call.now)
    except NotFound:
        errors = {"username": "does not belong to an account"}
        return _page(call, status=422, gaps=await sso_status.load(call.hub), errors=errors)
    return pages.redirect(ADDRESS)


@routes.post("/sso/exempt/remove", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Remove exemption", "Exemption of {username} removed.", "username")
async def remove_exemption(call: Call) -> StreamResponse:
    """Apply the SSO requirement to an account again."""
    username = form_text(call, "username")
    await lockouts.transact(call, requirement.remove_exemption, call.origin, username, call.now)
    return pages.redirect(ADDRESS)


# The SSO callback renders these pages after a test sign-in, which creates no session.


def render_test_result(call: Call, result: SignInResult) -> Response:
    """Show the claims received in a test sign-in and the roles that they map to."""
    sources = (("ID token", result.token), ("userinfo", result.userinfo or {}))
    claims = [
        (name, _format_claim(value), source)
        for source, found in sources
        for name, value in found.items()
        if source == "ID token" or name not in result.token
    ]
    with call.hub.store.view() as view:
        meaning = _preview_sign_in(view, call, result)
    return _page(call, claims=claims, meaning=meaning)


def render_test_failure(call: Call, message: str, cause: str, status: int) -> Response:
    """Show the user-facing error of a failed test sign-in, and its cause."""
    return _page(call, status=status, test_failure=(message, cause))


def _format_claim(value: object) -> str:
    """Format a claim value: strings verbatim, other types as JSON."""
    return value if isinstance(value, str) else msgspec.json.encode(value).decode()


def _preview_sign_in(view: View, call: Call, result: SignInResult) -> SignInPreview:
    person, settings = result.person, call.hub.auth.sso.settings
    identity = identities.find(view, person.issuer, person.subject)
    known = scim.groups_of(view, person.issuer, person.subject, person.directory_id)
    claimed = scim.claims_at_sign_in(
        view, person.issuer, person.subject, person.directory_id, person.groups, call.now
    )
    names = {*(claimed.names or ()), *known}
    rights = [
        (row.group, group_roles.format_role(row))
        for row in group_roles.mappings(view)
        if row.group in names
    ]
    at = person.signed_in_at
    giving = {group for group, _ in rights}
    return SignInPreview(
        lets_in=settings is not None and settings.allows_groups(claimed, known),
        account=_describe_account(view, identity.username if identity else None, person.username),
        rights=rights,
        others=tuple(sorted(names - giving)),
        unknown=person.groups.why if person.groups.names is None else "",
        without_claim=person.groups.names == () and person.groups.is_missing,
        asks_again=at is not None and call.now - at < timedelta(minutes=10),
        is_watched=person.refresh_token is not None,
    )


def _describe_account(view: View, linked: str | None, preferred: str) -> str:
    """Describe the account that the user would sign in to."""
    if linked is not None:
        state = ", disabled or suspended" if users.find(view, linked).disabled else ""
        return f"{linked} (linked{state})"
    name = identities.username_from(preferred)
    if name and view.get(User, name) is not None:
        return f"{name} already exists. The user must link that account or choose another username."
    return f"{name} (new account)" if name else "New account. The user must choose a username."
