"""Signing in with the company's account: to the provider, back, and what stands against it."""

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
    """Go to the provider. With `again` it asks also those who are signed in there; with `trial` an
    administrator sees what comes, and nothing else happens.
    """
    provider_of(call)
    hub = call.hub
    begun = Begun(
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
    again = _again(call, begun) or _trial(call, begun)
    try:
        address = await hub.provider.address(begun.attempt, again=again)
    except IssuerAway as error:
        return _away(call, begun, error)
    response = pages.redirect(address)
    sso_cookie.keep(call, response, begun)
    return response


def _again(call: Call, begun: Begun) -> bool:
    """Whether somebody who is signed in proves it once more."""
    return begun.again and call.session is not None


def _trial(call: Call, begun: Begun) -> bool:
    """Whether an administrator only looks at what comes."""
    return begun.trial and call.actor.user is not None and call.actor.user.admin


@routes.get("/login/sso/callback", allow=ANYONE)
async def come_back(call: Call) -> StreamResponse:
    """The provider sends people here with a code, or with an error."""
    provider_of(call)
    response = await _came_back(call)
    sso_cookie.forget(call, response)
    return response


async def _came_back(call: Call) -> StreamResponse:
    name = provider_of(call).name
    begun, state = sso_cookie.read(call, Begun), _given(call, "state")
    if begun is None or not hmac.compare_digest(begun.attempt.state.encode(), state.encode()):
        return _refused(call, None, NOT_BEGUN, "state is not the one of this browser", 400)
    if "error" in call.query:
        return _refused(call, begun, f"{name} did not let you in.", _error(call), 401)
    if call.hub.attempts.exhausted(SIGN_IN, call.ip, call.now):
        said = "Too many failed sign-ins. Please try again later."
        return _refused(call, begun, said, "too many refused codes", 429)
    with call.hub.store.view() as view:
        ask_groups = group_roles.in_use(view) or begun.trial
    try:
        code = _given(call, "code")
        told = await call.hub.provider.told(begun.attempt, code, ask_groups=ask_groups)
    except IssuerAway as error:
        return _away(call, begun, error)
    except NotSignedIn as error:
        if isinstance(error, Lapsed):
            call.hub.attempts.failed(SIGN_IN, call.ip, call.now)
        return _refused(call, begun, str(error), error.cause, 401)
    except BadToken as error:
        said = f"What {name} said of you does not count here: {error}."
        return _refused(call, begun, said, str(error), 401)
    return await _known(call, begun, told)


async def _known(call: Call, begun: Begun, told: Told) -> StreamResponse:
    """The provider says who it is: find out what that means here."""
    person, settings = told.person, provider_of(call)
    if begun.trial:
        # Somebody who is no administrator any more does not get in by a trial.
        return administration.trial(call, told) if _trial(call, begun) else pages.redirect("/login")
    with call.hub.store.view() as view:
        identity = identities.find(view, person.issuer, person.subject)
        known = provisioning.groups_of(view, person.issuer, person.subject, person.directory_id)
    if not settings.lets_in(person.groups, known):
        return await _left_out(call, begun, person, identity)
    if _again(call, begun):
        return await _confirmed(call, begun, person, identity)
    if identity is None and call.session is None:
        identity = await provisioned(call, person)
    if identity is None:
        with call.hub.store.view() as view:
            listed = provisioning.person_of(view, person.directory_id)
        if listed is not None and not listed.is_active:
            said = f"{settings.name} has switched you off for this hub."
            return _refused(call, begun, said, "the directory (SCIM) says active: false", 403)
        return await first_time(call, begun.back, person)
    if call.session is not None and identity.username != signed_in(call)[0].username:
        said = (
            f"Your account at {settings.name} belongs to {identity.username} here. Sign out first."
        )
        cause = "the person is linked to another account: hexhub user unlink ends that"
        return _refused(call, begun, said, cause, 409, username=identity.username)
    if not await noted(call, person, identity.username):
        said = "Your account on this hub is disabled. An administrator can enable it."
        cause = "an administrator disabled or suspended the account"
        return _refused(call, begun, said, cause, 403, username=identity.username)
    at = proved_at(call, person)
    return await login.after_proof(call, identity.username, begun.back, at, person.session)


async def _confirmed(
    call: Call, begun: Begun, person: Person, identity: Identity | None
) -> StreamResponse:
    """Whoever is signed in has proved it again, if the provider really asked."""
    user, session = signed_in(call)
    name = provider_of(call).name
    if identity is None or identity.username != user.username:
        said = f"At {name} you are somebody else than {user.username} here."
        cause = "somebody else confirmed who they are"
        return _refused(call, begun, said, cause, 401, username=user.username)
    if person.signed_in_at is None or person.signed_in_at < begun.at - CLOCKS_DIFFER:
        said = f"{name} did not ask who you are, which does not count here. Choose another way."
        cause = "the provider ignores prompt=login, or sends no auth_time"
        return _refused(call, begun, said, cause, 401, username=user.username)
    await call.hub.store.transact(sessions.confirm, session.id, call.now)
    return pages.redirect(begun.back)


async def _left_out(
    call: Call, begun: Begun, person: Person, identity: Identity | None
) -> Response:
    """Refuse somebody without the required group. If the provider says so, they lose the rest, too."""
    hub, settings = call.hub, provider_of(call)
    username = identity.username if identity else ""
    if person.groups.names is None:
        said = (
            f"{settings.name} does not say in which groups you are, and this hub lets in only members "
            "of one. Please tell an administrator of the hub."
        )
        cause = f"nobody gets in without HEXHUB_OIDC_REQUIRED_GROUP, and {person.groups.why}"
        return _refused(call, begun, said, cause, 403, username=username)
    if identity is not None:
        await rechecks.exclude(hub.store, settings, identity, call.now)
        await giving.take(hub.store, hub.provider.failures, username, person.groups, call.now)
    said = (
        f"Your account at {settings.name} is in no group that may use this hub. "
        "An administrator of the hub can tell you which one it takes."
    )
    return _refused(call, begun, said, rechecks.NOT_IN_GROUP, 403, username=username)


# What stands against it


def _given(call: Call, name: str) -> str:
    """A parameter of the provider's answer, whatever bytes came."""
    return str(call.query.get(name, "")).encode("utf-8", "replace").decode()


def _error(call: Call) -> str:
    """The provider's error code, if it is one that may stand in a log."""
    code = str(call.query["error"])
    known = code.isascii() and code.replace("_", "").isalnum() and len(code) <= 64
    return f"the provider answers {code if known else 'an error'}"


def _away(call: Call, begun: Begun, error: IssuerAway) -> Response:
    otherwise = ", or use your password" if call.hub.password_sign_in else ""
    said = f"{provider_of(call).name} does not answer. Try again in a minute{otherwise}."
    return _refused(call, begun, said, str(error), 503)


def _refused(
    call: Call, begun: Begun | None, said: str, cause: str, status: int, *, username: str = ""
) -> Response:
    """A sentence for the person, on the page where the sign-in began, and the cause for the
    administrator: never a token or a claim. `username`: whose account here it is about.
    """
    call.hub.provider.failures.note(cause, call.now, username)
    if begun is None:
        return login.form(call, "/dashboard", said, status)
    if _trial(call, begun):
        return administration.failed(call, said, cause, status)
    if _again(call, begun):
        return login.confirm_form(call, begun.back, said, status)
    return login.form(call, begun.back, said, status)
