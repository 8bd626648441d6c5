"""Single sign-on (SSO): the redirect to the identity provider and its callback."""

from __future__ import annotations

import hmac

from aiohttp.web import Response, StreamResponse

from hexhub.domain import group_roles, identities, provisioning, sessions
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.limits.failed_attempts import SIGN_IN
from hexhub.openid import CLOCKS_DIFFER, BadToken, IssuerAway
from hexhub.provider import Attempt, Lapsed, NotSignedIn, Person, Told
from hexhub.schema import Identity
from hexhub.sites.web import browser_sessions, login, pages, sso_cookie
from hexhub.sites.web.account import ANYONE, forms, signed_in
from hexhub.sites.web.admin import identity as administration
from hexhub.sites.web.sso_accounts import (
    NOT_BEGUN,
    first_time,
    noted,
    proved_at,
    provider_of,
    provisioned,
)
from hexhub.sites.web.sso_cookie import Begun
from hexhub.tasks import group_roles as giving, rechecks

routes = Routes(forms)


@routes.get("/login/sso", allow=ANYONE)
async def leave(call: Call) -> StreamResponse:
    """Redirect to the identity provider.

    `?again` forces reauthentication. `?trial` lets an administrator inspect the returned claims
    without signing in.
    """
    provider_of(call)
    hub = call.hub
    pending = Begun(
        Attempt(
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
    again = _again(call, pending) or _trial(call, pending)
    try:
        address = await hub.provider.address(pending.attempt, again=again)
    except IssuerAway as error:
        return _away(call, pending, error)
    response = pages.redirect(address)
    sso_cookie.keep(call, response, pending)
    return response


def _again(call: Call, pending: Begun) -> bool:
    """Whether a signed-in user is reauthenticating."""
    return pending.again and call.session is not None


def _trial(call: Call, pending: Begun) -> bool:
    """Whether an administrator is testing the SSO configuration."""
    return pending.trial and call.actor.user is not None and call.actor.user.admin


@routes.get("/login/sso/callback", allow=ANYONE)
async def come_back(call: Call) -> StreamResponse:
    """Handle the provider's redirect, which carries an authorization code or an error."""
    provider_of(call)
    response = await _came_back(call)
    sso_cookie.forget(call, response)
    return response


async def _came_back(call: Call) -> StreamResponse:
    name = provider_of(call).name
    pending, state = sso_cookie.read(call, Begun), _given(call, "state")
    if pending is None or not hmac.compare_digest(pending.attempt.state.encode(), state.encode()):
        return _refused(call, None, NOT_BEGUN, "state does not match the browser's cookie", 400)
    if "error" in call.query:
        return _refused(call, pending, f"{name} denied the sign-in.", _error(call), 401)
    if call.hub.attempts.exhausted(SIGN_IN, call.ip, call.now):
        message = "Too many failed sign-ins. Please try again later."
        return _refused(call, pending, message, "too many rejected authorization codes", 429)
    with call.hub.store.view() as view:
        ask_groups = group_roles.in_use(view) or pending.trial
    try:
        code = _given(call, "code")
        result = await call.hub.provider.told(pending.attempt, code, ask_groups=ask_groups)
    except IssuerAway as error:
        return _away(call, pending, error)
    except NotSignedIn as error:
        if isinstance(error, Lapsed):
            call.hub.attempts.failed(SIGN_IN, call.ip, call.now)
        return _refused(call, pending, str(error), error.cause, 401)
    except BadToken as error:
        message = f"{name} returned an invalid ID token: {error}."
        return _refused(call, pending, message, str(error), 401)
    return await _known(call, pending, result)


async def _known(call: Call, pending: Begun, result: Told) -> StreamResponse:
    """Authorize an authenticated identity, then sign in to, link or create its account."""
    person, settings = result.person, provider_of(call)
    if pending.trial:
        # A test never signs in, even if the user is no longer an administrator.
        return (
            administration.trial(call, result)
            if _trial(call, pending)
            else pages.redirect("/login")
        )
    with call.hub.store.view() as view:
        identity = identities.find(view, person.issuer, person.subject)
        known = provisioning.groups_of(view, person.issuer, person.subject, person.directory_id)
    if not settings.lets_in(person.groups, known):
        return await _left_out(call, pending, person, identity)
    if _again(call, pending):
        return await _confirmed(call, pending, person, identity)
    if identity is None and call.session is None:
        identity = await provisioned(call, person)
    if identity is None:
        with call.hub.store.view() as view:
            listed = provisioning.person_of(view, person.directory_id)
        if listed is not None and not listed.is_active:
            message = f"{settings.name} has deactivated your access to this hub."
            return _refused(call, pending, message, "deactivated through SCIM (active: false)", 403)
        return await first_time(call, pending.back, person)
    if call.session is not None and identity.username != signed_in(call)[0].username:
        message = f"Your {settings.name} account is linked to {identity.username}. Sign out first."
        cause = "the identity is linked to another account; use hexhub user unlink"
        return _refused(call, pending, message, cause, 409, username=identity.username)
    if not await noted(call, person, identity.username):
        message = "Your account on this hub is disabled. An administrator can enable it."
        cause = "an administrator disabled or suspended the account"
        return _refused(call, pending, message, cause, 403, username=identity.username)
    at = proved_at(call, person)
    return await login.after_proof(call, identity.username, pending.back, at, person.session)


async def _confirmed(
    call: Call, pending: Begun, person: Person, identity: Identity | None
) -> StreamResponse:
    """Complete reauthentication, provided that the provider prompted for credentials."""
    user, session = signed_in(call)
    name = provider_of(call).name
    if identity is None or identity.username != user.username:
        message = f"This {name} account is not linked to {user.username}."
        cause = "reauthentication returned a different identity"
        return _refused(call, pending, message, cause, 401, username=user.username)
    if person.signed_in_at is None or person.signed_in_at < pending.at - CLOCKS_DIFFER:
        message = f"{name} did not ask you to reauthenticate. Use another method."
        cause = "the provider ignores prompt=login, or sends no auth_time"
        return _refused(call, pending, message, cause, 401, username=user.username)
    await call.hub.store.transact(sessions.confirm, session.id, call.now)
    return pages.redirect(pending.back)


async def _left_out(
    call: Call, pending: Begun, person: Person, identity: Identity | None
) -> Response:
    """Reject a user without the required group. If their groups are known, revoke access too."""
    hub, settings = call.hub, provider_of(call)
    username = identity.username if identity else ""
    if person.groups.names is None:
        message = (
            f"{settings.name} did not provide your groups, and this hub requires group membership. "
            "Contact an administrator."
        )
        cause = f"cannot check HEXHUB_OIDC_REQUIRED_GROUP: {person.groups.why}"
        return _refused(call, pending, message, cause, 403, username=username)
    if identity is not None:
        await rechecks.exclude(hub.store, settings, identity, call.now)
        await giving.take(hub.store, hub.provider.failures, username, person.groups, call.now)
    message = (
        f"Your {settings.name} account is not in the required group. "
        "Ask an administrator for access."
    )
    return _refused(call, pending, message, rechecks.NOT_IN_GROUP, 403, username=username)


# Errors


def _given(call: Call, name: str) -> str:
    """Return a callback parameter, replacing invalid characters."""
    return str(call.query.get(name, "")).encode("utf-8", "replace").decode()


def _error(call: Call) -> str:
    """Describe the provider's error, including its code only if that is safe to log."""
    code = str(call.query["error"])
    known = code.isascii() and code.replace("_", "").isalnum() and len(code) <= 64
    return f"the provider returned {code if known else 'an error'}"


def _away(call: Call, pending: Begun, error: IssuerAway) -> Response:
    otherwise = ", or use your password" if call.hub.password_sign_in else ""
    message = f"{provider_of(call).name} is unavailable. Try again in a minute{otherwise}."
    return _refused(call, pending, message, str(error), 503)


def _refused(
    call: Call, pending: Begun | None, message: str, cause: str, status: int, *, username: str = ""
) -> Response:
    """Show `message` on the page where sign-in started, and record `cause` for administrators.

    Neither may contain a token or claim. `username` is the affected account, if known.
    """
    call.hub.provider.failures.note(cause, call.now, username)
    if pending is None:
        return login.form(call, "/dashboard", message, status)
    if _trial(call, pending):
        return administration.failed(call, message, cause, status)
    if _again(call, pending):
        return login.confirm_form(call, pending.back, message, status)
    return login.form(call, pending.back, message, status)
