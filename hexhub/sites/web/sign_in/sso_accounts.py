"""Creates, links and unlinks the accounts of SSO users."""

from __future__ import annotations

from datetime import datetime

from aiohttp.web import Response, StreamResponse

from cluster import Transaction, View
from hexhub.derived import table_scans
from hexhub.domain.accounts import pending_members, sessions, sso_confirmation
from hexhub.domain.core import encryption
from hexhub.domain.sso import (
    deleted_accounts,
    group_roles,
    identities,
    managed_accounts,
    providers,
    rechecks,
    removed_groups,
    scim,
)
from hexhub.errors import Errors, Forbidden, Invalid, NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Identity
from hexhub.services.oidc.sso_client import ProviderSettings, ProviderUser
from hexhub.services.sso import sso_group_roles, sso_rechecks
from hexhub.sites.shared.accounts import account_emails
from hexhub.sites.web.common import browser_sessions, forms, pages, return_paths
from hexhub.sites.web.common.form_pipelines import (
    ANYONE,
    RECENTLY_AUTHENTICATED,
    SIGNED_IN,
    form_pipeline,
    form_text,
    require_session,
)
from hexhub.sites.web.sign_in import login, sso_cookie
from hexhub.sites.web.sign_in.sso_cookie import UnlinkedIdentity

routes = Routes(form_pipeline)

NO_PENDING_SIGN_IN = "This sign-in has expired or was started in another browser. Sign in again."
SUSPENDED = "Your email address belongs to a suspended account. Contact an administrator."
NOT_MATCHED = (
    "Your sign-in does not match the account with your email address. Contact an administrator."
)
WRONG_SCIM_CLAIM = (
    "SCIM created this account for the email address of a sign-in whose claim differs; "
    "correct HEXHUB_OIDC_SCIM_CLAIM. After a change of provider, run `hexhub user password NAME`; "
    "if the account belongs to another user, delete it"
)
UNPROVEN_ADDRESS = (
    "the provider did not verify an email address that hub.yaml lists, so its role is pending; "
    "confirm the address, and run `hexhub user verify-email NAME`"
)


def require_provider(call: Call) -> ProviderSettings:
    """Return the provider settings. Raises NotFound if SSO is not configured."""
    settings = call.hub.auth.sso.settings
    if settings is None:
        raise NotFound
    return settings


def _require_current_secret(call: Call) -> None:
    """Refuse before any write. The store would reject only the last one, which has the token."""
    with call.hub.store.view() as view:
        encryption.require_current(view, call.hub.keys.root)


def _address_of(person: ProviderUser) -> str:
    """Entra ID omits `email` by default, and sends the address as the username."""
    return person.address or (person.username if "@" in person.username else "")


async def _require_unsuspended(call: Call, person: ProviderUser) -> None:
    """Raise Forbidden before a link that would evade the suspension of a former account."""
    issuer, claim = person.issuer, person.directory_id

    def find(view: View) -> str | None:
        deleted = deleted_accounts.find(view, issuer, person.subject, claim, _address_of(person))
        return deleted or deleted_accounts.find_unlinked(view, issuer, claim)

    if name := await table_scans.read_in_thread(call.hub.store, find):
        cause = "the user's deleted or unlinked account is suspended; use hexhub user resume"
        call.hub.auth.sso.failures.record(cause, call.now, name)
        raise Forbidden(
            "Your access to this hub is suspended. Ask an administrator to resume your former account."
        )


async def record_sign_in(call: Call, person: ProviderUser, username: str) -> bool:
    """Record the sign-in and apply the user's group mappings.

    Returns whether the account is active. Signing in can reactivate it.
    """
    _require_current_secret(call)
    hub, token = call.hub, person.refresh_token
    encrypted_token = sso_rechecks.encrypt_token(hub.store, hub.keys.root, token) if token else None

    def note(tx: Transaction) -> bool:
        issuer, subject = person.issuer, person.subject
        scim.record_claim(tx, issuer, person.directory_id, username, call.now)
        removed_groups.expire(tx, username, call.now)
        is_open = identities.record_sign_in(
            tx, issuer, subject, _name(person), encrypted_token, call.now
        )
        managed_accounts.record_sso_address(
            tx, call.origin, username, person.address, call.now, verified=person.address_verified
        )
        return is_open

    is_open = await hub.store.transact(note)
    if is_open:
        await sso_group_roles.apply_sso_groups(
            hub.store, hub.auth.sso.failures, username, person.groups, call.now
        )
    return is_open


async def store_refresh_token(call: Call, person: ProviderUser) -> None:
    """Store a linked user's new token, because a provider may have revoked the previous one."""
    hub = call.hub
    with hub.store.view() as view:
        identity = identities.find(view, person.issuer, person.subject)
    if identity is not None and person.refresh_token:
        token = sso_rechecks.encrypt_token(hub.store, hub.keys.root, person.refresh_token)
        await hub.store.transact(rechecks.store_token, identity.id, hub.keys.root, token)


async def link_provisioned_account(call: Call, person: ProviderUser) -> Identity | None:
    """Link a first-time user to their SCIM-provisioned account, if there is one."""
    with call.hub.store.view() as view:
        if scim.pending_account(view, person.issuer, person.directory_id) is None:
            return None
    _require_current_secret(call)
    await _require_unsuspended(call, person)
    return await call.hub.store.transact(
        scim.link,
        call.origin,
        person.issuer,
        person.subject,
        person.directory_id,
        _name(person),
        call.now,
    )


def authentication_time(call: Call, person: ProviderUser) -> datetime:
    """Return `auth_time`, or without it a time old enough to require reauthentication."""
    return min(person.signed_in_at or call.now - sessions.CONFIRMED_FOR, call.now)


def _name(person: ProviderUser) -> str:
    return person.username or person.address


async def handle_first_sign_in(call: Call, back: str, person: ProviderUser) -> StreamResponse:
    """Create an account for a new identity, or prompt to link one or choose a username."""
    newcomer = UnlinkedIdentity(person, back, call.now)
    if call.session is not None:
        return await _continue_at(call, "/login/sso/link", newcomer)
    if back == "/dashboard/sso":  # the user came to link an account, and must not get a second one
        return await _continue_at(call, "/login/sso/account", newcomer)
    try:
        username = identities.username_from(person.username)
        return await _create(call, newcomer, username, person.address)
    except Invalid:
        return await _continue_at(call, "/login/sso/account", newcomer)


async def _continue_at(call: Call, page: str, newcomer: UnlinkedIdentity) -> Response:
    response = pages.redirect(page)
    await sso_cookie.save_sign_up(call, response, newcomer)
    return response


async def _create(
    call: Call, newcomer: UnlinkedIdentity, username: str, address: str
) -> StreamResponse:
    """Create the account and sign in. Raises Invalid for an unusable username or email."""
    _require_current_secret(call)
    hub, person = call.hub, newcomer.person
    await _require_unsuspended(call, person)
    proved = person.address_verified and address == person.address
    with hub.store.view() as view:
        is_listed = address == person.address and pending_members.is_pending(view, address.lower())
        # Entra ID omits `email` by default, and sends the address as the username.
        provisioned = identities.find_provisioned_by_address(
            view, person.address
        ) or identities.find_provisioned_by_address(view, person.username)
    if provisioned:  # the directory would deactivate that account instead of the new one
        hub.auth.sso.failures.record(WRONG_SCIM_CLAIM, call.now, provisioned.username)
        return login.form(call, newcomer.back, NOT_MATCHED, 403)
    # The provider's address counts, because the form accepts any other.
    holder = await table_scans.read_in_thread(
        hub.store, identities.find_suspended_by_address, _address_of(person), person.issuer
    )
    if holder:
        cause = "a new identity has the email address of a suspended account; resume that account, or delete and then resume it"
        if _address_of(person).lower() not in holder.verified_addresses:
            cause += ", or create an account for the owner of that unverified address"
        hub.auth.sso.failures.record(cause, call.now, holder.username)
        return login.form(call, newcomer.back, SUSPENDED, 403)
    user = await hub.store.transact(
        identities.create_account,
        call.origin,
        person.issuer,
        person.subject,
        _name(person),
        username,
        address,
        person.full_name or None,
        call.now,
        verified=proved or not (hub.confirm_addresses or is_listed),
        proven=(address.lower(),) if proved else (),
    )
    if user.primary is not None and not user.primary.verified:
        if hub.confirm_addresses:
            await account_emails.verify_address(call, user.username, user.primary.address)
        else:
            event = "SSO email address is unverified"
            hub.auth.sso.failures.record(UNPROVEN_ADDRESS, call.now, user.username, event=event)
    await record_sign_in(call, person, user.username)
    at = authentication_time(call, person)
    return await login.continue_sign_in(call, user.username, newcomer.back, at, person.session)


@routes.get("/login/sso/account", allow=ANYONE)
async def ask_for_account(call: Call) -> StreamResponse:
    """Offer to link an existing account or choose a username for a new one."""
    require_provider(call)
    newcomer = sso_cookie.load_sign_up(call)
    if newcomer is None:
        return pages.redirect("/login")
    if call.session is not None:
        return pages.redirect("/login/sso/link")
    username = identities.username_from(_name(newcomer.person))
    return _account_form(call, newcomer.back, username, newcomer.person.address, {})


def _account_form(
    call: Call, back: str, username: str, address: str, errors: Errors, status: int = 200
) -> Response:
    return pages.page(
        "sign_in/sso_account.html",
        status=status,
        provider=require_provider(call),
        sign_in_url=return_paths.with_return("/login", back),
        username=username,
        email=address,
        errors=errors,
    )


@routes.post("/login/sso/account", allow=ANYONE)
async def create_account(call: Call) -> StreamResponse:
    """Create the account with the chosen username."""
    require_provider(call)
    newcomer = sso_cookie.load_sign_up(call)
    if newcomer is None:
        return login.form(call, "/dashboard", NO_PENDING_SIGN_IN, 400)
    username, address = form_text(call, "username"), form_text(call, "email")
    try:
        response = await _create(call, newcomer, username, address)
    except Invalid as error:
        return _account_form(call, newcomer.back, username, address, error.errors, 422)
    sso_cookie.clear(call, response)
    return response


# Linking an existing account


@routes.get("/login/sso/link", allow=RECENTLY_AUTHENTICATED)
async def ask_to_link(call: Call) -> StreamResponse:
    """Ask for confirmation before linking the SSO identity to the signed-in account."""
    require_provider(call)
    newcomer = sso_cookie.load_sign_up(call)
    if newcomer is None:
        return pages.redirect("/dashboard/sso")
    return _link_form(call, newcomer, None)


def _link_form(
    call: Call, newcomer: UnlinkedIdentity, error_message: str | None, status: int = 200
) -> Response:
    return pages.page(
        "sign_in/sso_link.html",
        status=status,
        provider=require_provider(call),
        name=_name(newcomer.person),
        user=require_session(call)[0],
        error_message=error_message,
    )


@routes.post("/login/sso/link", allow=RECENTLY_AUTHENTICATED)
async def link(call: Call) -> StreamResponse:
    """Link the SSO identity to the signed-in account."""
    require_provider(call)
    newcomer, user = sso_cookie.load_sign_up(call), require_session(call)[0]
    if newcomer is None:
        return pages.redirect("/dashboard/sso")
    person = newcomer.person
    _require_current_secret(call)
    await _require_unsuspended(call, person)

    def link_with_groups(tx: Transaction) -> None:
        # A replaced provider's groups end here. The new ones apply in the same transaction,
        # because even a brief loss of a role revokes keys.
        issuer, username, now = person.issuer, user.username, call.now
        identities.link(tx, call.origin, username, issuer, person.subject, _name(person), now)
        if person.groups.names is not None:
            group_roles.record(tx, username, person.groups.names, group_roles.OIDC, issuer, now)
        scim.record_claim(tx, issuer, person.directory_id, username, now)
        group_roles.sync_roles(tx, username, now)

    try:
        await call.hub.store.transact(link_with_groups)
    except Invalid as error:
        error_message = f"This account {error.errors['identity']}."
        cause = "the identity or account is already linked; use hexhub user unlink"
        call.hub.auth.sso.failures.record(cause, call.now, user.username)
        return _link_form(call, newcomer, error_message, 422)
    await record_sign_in(call, person, user.username)
    response = pages.redirect(newcomer.back)
    sso_cookie.clear(call, response)
    return response


@routes.get("/dashboard/sso", allow=SIGNED_IN)
async def show(call: Call) -> StreamResponse:
    """Show the account's linked SSO identity."""
    return _settings_page(call, None)


def _unlink_problem(call: Call) -> str | None:
    """The reason why the user cannot unlink their SSO identity, or None."""
    with call.hub.store.view() as view:
        is_required = sso_confirmation.deadline(view, require_session(call)[0].username) is not None
    if is_required or not call.hub.password_sign_in:
        return "Only an administrator can unlink this account, because SSO is required to sign in."
    if require_session(call)[0].password_hash is None:
        return "Set a password first, so that you can still sign in."
    return None


def _settings_page(call: Call, error_message: str | None, status: int = 200) -> Response:
    settings, user = require_provider(call), require_session(call)[0]
    with call.hub.store.view() as view:
        identity = identities.of_user(view, user.username)
        if identity is not None and identity.issuer not in providers.urls(view, settings.issuer):
            identity = None
    return pages.page(
        "sign_in/dashboard_sso.html",
        status=status,
        provider=settings,
        identity=identity,
        unlink_problem=_unlink_problem(call),
        error_message=error_message,
    )


@routes.post("/dashboard/sso/unlink", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Unlink SSO account", page="/dashboard/sso")
async def unlink(call: Call) -> StreamResponse:
    """Unlink the identity and revoke all sessions, since any of them may have used it."""
    require_provider(call)
    user = require_session(call)[0]
    if problem := _unlink_problem(call):
        return _settings_page(call, problem, 422)
    try:
        await call.hub.store.transact(identities.unlink_own, call.origin, user.username, call.now)
    except Invalid as error:
        return _settings_page(call, str(error.errors["identity"]), 422)
    response = pages.redirect("/login")
    browser_sessions.clear_session_cookie(call, response)
    return response
