"""Single sign-on (SSO): the redirect to the identity provider and its callback."""

from __future__ import annotations

import hmac
from dataclasses import replace

from aiohttp.web import Response, StreamResponse

from hexhub.domain.accounts import sessions, sso_confirmation
from hexhub.domain.sso import group_roles, identities, providers, scim
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Identity
from hexhub.services.limits.failed_attempts import SIGN_IN
from hexhub.services.oidc.openid import CLOCK_SKEW_MAX, BadToken, IssuerUnavailable
from hexhub.services.oidc.sso_client import (
    AuthorizationRequest,
    InvalidGrant,
    ProviderUser,
    SignInError,
    SignInResult,
)
from hexhub.services.sso import sso_group_roles, sso_rechecks
from hexhub.sites.web.admin import sso as admin_sso
from hexhub.sites.web.common import browser_sessions, pages
from hexhub.sites.web.common.form_pipelines import ANYONE, form_pipeline, require_session
from hexhub.sites.web.sign_in import login, sso_cookie
from hexhub.sites.web.sign_in.sso_accounts import (
    NO_PENDING_SIGN_IN,
    authentication_time,
    handle_first_sign_in,
    link_provisioned_account,
    record_sign_in,
    require_provider,
    store_refresh_token,
)
from hexhub.sites.web.sign_in.sso_cookie import PendingSignIn

routes = Routes(form_pipeline)


@routes.get("/login/sso", allow=ANYONE)
async def start_sign_in(call: Call) -> StreamResponse:
    """Redirect to the identity provider.

    `?again` forces reauthentication. `?trial` lets an administrator inspect the returned claims
    without signing in.
    """
    require_provider(call)
    hub = call.hub
    pending = PendingSignIn(
        AuthorizationRequest(
            state=hub.new_token(),
            nonce=hub.new_token(),
            verifier=hub.new_token(),
            back_to=f"{hub.url}/login/sso/callback",
        ),
        browser_sessions.local_path(call.query.get("return")),
        again="again" in call.query,
        at=call.now,
        trial="trial" in call.query,
    )
    again = _is_reauthentication(call, pending) or _is_test(call, pending)
    try:
        address = await hub.auth.sso.authorization_url(pending.attempt, again=again)
    except IssuerUnavailable as error:
        return _provider_unavailable(call, pending, error)
    response = pages.redirect(address)
    sso_cookie.save(call, response, pending)
    return response


def _is_reauthentication(call: Call, pending: PendingSignIn) -> bool:
    """Whether a signed-in user is reauthenticating."""
    return pending.again and call.session is not None


def _is_test(call: Call, pending: PendingSignIn) -> bool:
    """Whether an administrator is testing the SSO configuration."""
    return pending.trial and call.actor.user is not None and call.actor.user.admin


@routes.get("/login/sso/callback", allow=ANYONE)
async def callback(call: Call) -> StreamResponse:
    """Handle the provider's redirect, which carries an authorization code or an error."""
    require_provider(call)
    response = await _handle_callback(call)
    sso_cookie.clear(call, response)
    return response


async def _handle_callback(call: Call) -> StreamResponse:
    name = require_provider(call).name
    pending, state = sso_cookie.read(call, PendingSignIn), _parameter(call, "state")
    if pending is None or not hmac.compare_digest(pending.attempt.state.encode(), state.encode()):
        return _reject(
            call, None, NO_PENDING_SIGN_IN, "state does not match the browser's cookie", 400
        )
    if "error" in call.query:
        return _reject(call, pending, f"{name} denied the sign-in.", _error(call), 401)
    if call.hub.auth.attempts.is_exhausted(SIGN_IN, call.ip, call.now):
        message = "Too many failed sign-ins. Please try again later."
        return _reject(call, pending, message, "too many rejected authorization codes", 429)
    with call.hub.store.view() as view:
        ask_groups = group_roles.in_use(view) or pending.trial
    try:
        code = _parameter(call, "code")
        result = await call.hub.auth.sso.exchange_code(pending.attempt, code, ask_groups=ask_groups)
    except IssuerUnavailable as error:
        return _provider_unavailable(call, pending, error)
    except SignInError as error:
        if isinstance(error, InvalidGrant):
            call.hub.auth.attempts.record_failure(SIGN_IN, call.ip, call.now)
        return _reject(call, pending, str(error), error.cause, 401)
    except BadToken as error:
        message = f"{name} returned an invalid ID token: {error}."
        return _reject(call, pending, message, str(error), 401)
    await store_refresh_token(call, result.person)  # also for a test or a refused sign-in
    person = await sso_group_roles.resolve_missing_groups(
        call.hub.store, require_provider(call), result.person, call.now, is_refresh=False
    )
    return await _authorize(call, pending, replace(result, person=person))


async def _authorize(call: Call, pending: PendingSignIn, result: SignInResult) -> StreamResponse:
    """Authorize an authenticated identity, then sign in to, link or create its account."""
    person, settings = result.person, require_provider(call)
    if pending.trial:
        # A test never signs in, even if the user is no longer an administrator.
        return (
            admin_sso.render_test_result(call, result)
            if _is_test(call, pending)
            else pages.redirect("/login")
        )
    with call.hub.store.view() as view:
        identity = identities.find(view, person.issuer, person.subject)
        known = scim.groups_of(
            view,
            person.issuer,
            person.subject,
            person.directory_id,
            call.actor.name if call.session else None,
        )
        claimed = scim.claims_at_sign_in(
            view, person.issuer, person.subject, person.directory_id, person.groups, call.now
        )
        earlier = scim.earlier_issuer(view, person.issuer, person.subject, person.directory_id)
    if earlier is not None and call.session is None:  # else the user would get a second account
        message = f"The URL of {settings.name} has changed. An administrator must confirm that."
        return _reject(call, pending, message, str(providers.IssuerChanged(earlier)), 503)
    if not settings.allows_groups(claimed, known):
        return await _reject_missing_group(call, pending, person, identity)
    if _is_reauthentication(call, pending):
        return await _reauthenticate(call, pending, person, identity)
    if identity is None and call.session is None:
        identity = await link_provisioned_account(call, person)
    if identity is None:
        with call.hub.store.view() as view:
            listed = scim.find_by_claim(view, person.issuer, person.directory_id, None)
        if listed is not None and not listed.is_active:
            message = f"{settings.name} has deactivated your access to this hub."
            return _reject(call, pending, message, "deactivated through SCIM (active: false)", 403)
        return await handle_first_sign_in(call, pending.back, person)
    if call.session is not None and identity.username != require_session(call)[0].username:
        message = f"Your {settings.name} account is linked to {identity.username}. Sign out first."
        cause = "the identity is linked to another account; use hexhub user unlink"
        return _reject(call, pending, message, cause, 409, username=identity.username)
    if not await record_sign_in(call, person, identity.username):
        message = "Your account on this hub is disabled. An administrator can enable it."
        cause = "an administrator disabled or suspended the account"
        return _reject(call, pending, message, cause, 403, username=identity.username)
    at = authentication_time(call, person)
    return await login.continue_sign_in(call, identity.username, pending.back, at, person.session)


async def _reauthenticate(
    call: Call, pending: PendingSignIn, person: ProviderUser, identity: Identity | None
) -> StreamResponse:
    """Complete reauthentication if the provider prompted for credentials, or no method can."""
    user, session = require_session(call)
    name = require_provider(call).name
    if identity is None or identity.username != user.username:
        message = f"This {name} account is not linked to {user.username}."
        cause = "reauthentication returned a different identity"
        return _reject(call, pending, message, cause, 401, username=user.username)
    confirm = sessions.confirm
    if person.signed_in_at is None and not login.can_confirm_locally(call):
        confirm = sessions.record_round_trip
    elif person.signed_in_at is None or person.signed_in_at < pending.at - CLOCK_SKEW_MAX:
        message = f"{name} did not ask you to reauthenticate. Use another method."
        cause = "the provider ignores prompt=login, or sends no auth_time"
        return _reject(call, pending, message, cause, 401, username=user.username)
    with call.hub.store.view() as view:
        needs_confirmation = sso_confirmation.deadline(view, user.username) is not None
    if identity.lapsed_at is not None or needs_confirmation:
        await record_sign_in(call, person, user.username)
    await call.hub.store.transact(confirm, session.id, call.now)
    return pages.redirect(pending.back)


async def _reject_missing_group(
    call: Call, pending: PendingSignIn, person: ProviderUser, identity: Identity | None
) -> Response:
    """Reject a user without the required group. If their groups are known, revoke access too."""
    hub, settings = call.hub, require_provider(call)
    username = identity.username if identity else ""
    if person.groups.names is None:
        message = (
            f"{settings.name} did not provide your groups, and this hub requires group membership. "
            "Contact an administrator."
        )
        cause = f"cannot check HEXHUB_OIDC_REQUIRED_GROUP: {person.groups.why}"
        return _reject(call, pending, message, cause, 403, username=username)
    if identity is not None:
        await sso_rechecks.exclude(hub.store, settings, identity, person.groups, call.now)
        await sso_group_roles.apply_sso_groups(
            hub.store, hub.auth.sso.failures, username, person.groups, call.now
        )
    message = (
        f"Your {settings.name} account is not in the required group. "
        "Ask an administrator for access."
    )
    return _reject(call, pending, message, sso_rechecks.NOT_IN_GROUP, 403, username=username)


# Errors


def _parameter(call: Call, name: str) -> str:
    """Return a callback parameter, replacing invalid characters."""
    return str(call.query.get(name, "")).encode("utf-8", "replace").decode()


def _error(call: Call) -> str:
    """Describe the provider's error, including its code only if that is safe to log."""
    code = str(call.query["error"])
    known = code.isascii() and code.replace("_", "").isalnum() and len(code) <= 64
    return f"the provider returned {code if known else 'an error'}"


def _provider_unavailable(call: Call, pending: PendingSignIn, error: IssuerUnavailable) -> Response:
    otherwise = ", or use your password" if call.hub.password_sign_in else ""
    message = f"{require_provider(call).name} is unavailable. Try again in a minute{otherwise}."
    return _reject(call, pending, message, str(error), 503)


def _reject(
    call: Call,
    pending: PendingSignIn | None,
    message: str,
    cause: str,
    status: int,
    *,
    username: str = "",
) -> Response:
    """Show `message` on the page where sign-in started, and record `cause` for administrators.

    Neither may contain a token or claim. `username` is the affected account, if known.
    """
    call.hub.auth.sso.failures.record(cause, call.now, username)
    if pending is None:
        return login.form(call, "/dashboard", message, status)
    if _is_test(call, pending):
        return admin_sso.render_test_failure(call, message, cause, status)
    if _is_reauthentication(call, pending):
        return login.confirm_form(call, pending.back, message, status)
    return login.form(call, pending.back, message, status)
