"""Signing in with a password and, if enabled, a second factor; signing out."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import datetime, timedelta

import msgspec
from aiohttp.web import Response, StreamResponse

from cluster import Transaction
from hexhub.domain.accounts import sessions, sso_confirmation, two_factor, users
from hexhub.domain.auth import keys
from hexhub.domain.sso import identities
from hexhub.errors import NotFound, TooManyRequests
from hexhub.http import auth, otp
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Account, Link
from hexhub.sites.shared.accounts import account_emails
from hexhub.sites.web.common import browser_sessions, forms, interrupted_forms, pages, return_paths
from hexhub.sites.web.common.form_pipelines import (
    ANYONE,
    SIGNED_IN,
    form_pipeline,
    form_secret,
    form_text,
    require_session,
)
from hexhub.sites.web.common.return_paths import HOME

routes = Routes(form_pipeline)
sign_out_routes = Routes(pages.web)
"""A sign-out also works from a page of an earlier session, whose CSRF token is outdated."""

NEW_FOR = timedelta(days=7)
"""How long a new user lands on the setup page, or the only administrator on the overview."""
SECOND_FACTOR_TIMEOUT = timedelta(minutes=10)
"""The time allowed for entering the second factor after the first."""
INVALID_CREDENTIALS = "Invalid username or password"
WRONG_CODE = "Invalid code. Codes change every 30 seconds."
EXPIRED = "This sign-in attempt has expired. Sign in again."
WRONG_RECOVERY_CODE = "This recovery code is invalid or has been used. Enter another one."
USED_CODE = "This code has already been used. Wait for the next one."


def _landing(call: Call, username: str) -> str:
    """Return the default page after sign-in. New users get a page with their next steps."""
    with call.hub.store.view() as view:
        user = users.find(view, username)
        if call.now - user.created_at >= NEW_FOR:
            return HOME
        if users.is_last_administrator(view, user):
            return "/admin"
        return HOME if keys.has_live(view, Account.format_user(username), call.now) else "/setup"


@routes.get("/login", allow=ANYONE)
async def show(call: Call) -> StreamResponse:
    """Show the sign-in form, or redirect if already signed in."""
    if call.is_link_only:
        return _form(call)
    if call.session is not None:
        return pages.redirect(return_paths.requested(call))
    return _form(call)


def _form(call: Call, error_message: str | None = None, status: int = 200) -> Response:
    return form(call, return_paths.requested(call), error_message, status)


def form(call: Call, back: str, error_message: str | None = None, status: int = 200) -> Response:
    """Render the sign-in form. `back` is the return path and `error_message` is an error message."""
    provider = call.hub.auth.sso.settings
    if call.is_link_only and call.actor.user is not None:
        with call.hub.store.view() as view:
            link = sso_confirmation.current_link(view, call.actor.user.username)
        return pages.page(
            "sign_in/sso_required.html",
            status=status,
            provider=provider,
            back=back,
            is_linked=link is not None,
            error_message=error_message,
        )
    template = "sign_in/login_sso.html" if provider else "sign_in/login.html"
    return pages.page(
        template if call.hub.password_sign_in else "sign_in/login_sso_only.html",
        status=status,
        provider=provider,
        back=back,
        sign_in_url=return_paths.with_return("/login", back),
        name=form_text(call, "username"),
        error_message=error_message,
        registration=call.hub.registration_open,
    )


@routes.post("/login", allow=ANYONE)
@forms.Form(is_repeatable=True)
async def sign_in(call: Call) -> StreamResponse:
    """Sign in with a password. Timing does not reveal whether the username exists."""
    try:
        user = await auth.verify_password(
            call, form_text(call, "username"), form_secret(call, "password")
        )
    except TooManyRequests as error:
        return _form(call, str(error), 429)
    if user is None or user.disabled:
        return _form(call, INVALID_CREDENTIALS, 401)
    return await continue_sign_in(call, user.username, return_paths.requested(call), call.now)


async def continue_sign_in(
    call: Call,
    username: str,
    back: str,
    confirmed_at: datetime,
    provider_session: str | None = None,
) -> StreamResponse:
    """Sign in a user authenticated at `confirmed_at`, or prompt for their second factor.

    `provider_session` is the identity provider's session ID (`sid`).
    """
    with call.hub.store.view() as view:
        factor = two_factor.enabled(view, username)
    if factor is None:
        return await start_session(
            call,
            username,
            back=back,
            confirmed_at=confirmed_at,
            provider_session=provider_session,
        )
    ticket, until = call.hub.new_token(), call.now + SECOND_FACTOR_TIMEOUT
    await call.hub.store.transact(
        users.add_link,
        call.origin,
        call.hub.secret_hash(ticket),
        "two_factor",
        username,
        until,
        call.now,
        provider_session=provider_session,
    )
    return _code_form(ticket, back)


@routes.post("/login/code", allow=ANYONE)
@forms.Form(page="/login")
async def second_factor(call: Call) -> StreamResponse:
    """Complete the sign-in with an authenticator code or a recovery code."""
    hub, ticket, typed = call.hub, form_secret(call, "ticket"), form_text(call, "code")
    ticket_hash = hub.secret_hash(ticket)
    with hub.store.view() as view:
        try:
            link = users.find_link(view, ticket_hash, "two_factor", call.now)
        except NotFound:
            return _form(call, EXPIRED, 403)
    try:
        error_message = await _verify_code(call, link.username, typed)
    except TooManyRequests as error:
        return _code_form(ticket, return_paths.requested(call), str(error), 429)
    if error_message:
        return _code_form(ticket, return_paths.requested(call), error_message, 401)
    return await start_session(
        call, link.username, ticket_hash, provider_session=link.provider_session
    )


def _code_form(
    ticket: str, back: str, error_message: str | None = None, status: int = 200
) -> Response:
    return pages.page(
        "sign_in/login_code.html",
        status=status,
        ticket=ticket,
        back=back,
        sign_in_url=return_paths.with_return("/login", back),
        error_message=error_message,
    )


async def _verify_code(call: Call, username: str, typed: str) -> str | None:
    """Verify and consume a one-time code. Returns an error message, or None if it is valid."""
    with call.hub.store.view() as view:
        factor = two_factor.enabled(view, username)
    if factor is None:
        return WRONG_CODE
    transact = call.hub.store.transact
    if otp.is_recovery_code(call, factor, typed):
        code_hash = otp.recovery_hash(call.hub, typed)
        unused = await transact(
            two_factor.use_recovery_code, call.origin, username, code_hash, call.now
        )
        return None if unused else WRONG_RECOVERY_CODE
    if (step := otp.verify_code(call, factor, typed)) is None:
        return WRONG_RECOVERY_CODE if re.search("[A-Za-z]", typed) else WRONG_CODE
    return None if await transact(two_factor.use_time_step, username, step) else USED_CODE


async def start_session(
    call: Call,
    username: str,
    ticket_hash: str | None = None,
    *,
    back: str | None = None,
    confirmed_at: datetime | None = None,
    provider_session: str | None = None,
) -> Response:
    """Start a new session and redirect. Revoking the old one prevents session fixation."""
    session, cookie = browser_sessions.new_session(call, username)
    session = msgspec.structs.replace(
        session, confirmed_at=confirmed_at or call.now, provider_session=provider_session
    )

    def begin(tx: Transaction) -> None:
        link = tx.get(Link, ticket_hash) if ticket_hash else None
        if ticket_hash and link is None:
            raise NotFound(EXPIRED)
        if link is not None:
            tx.delete(link)
        if users.find(tx, username).disabled:
            raise NotFound(EXPIRED)
        if call.session is not None:
            sessions.terminate(tx, call.session)
        sessions.create(tx, call.origin, session, call.now)

    await call.hub.store.transact(begin)
    to = back or return_paths.requested(call)
    with call.hub.store.view() as view:
        if sso_confirmation.is_blocked(view, username, call.now) and not to.startswith("/login"):
            to = return_paths.with_return("/login", to)
    response = pages.redirect(_landing(call, username) if to == HOME else to)
    browser_sessions.set_session_cookie(call, response, cookie)
    return response


@routes.get("/login/confirm", allow=SIGNED_IN)
async def show_reauthentication(call: Call) -> StreamResponse:
    """Prompt the signed-in user to reauthenticate."""
    return confirm_form(call, return_paths.requested(call))


def confirm_form(
    call: Call, back: str, error_message: str | None = None, status: int = 200
) -> Response:
    """Render the reauthentication form. SSO and passwordless accounts get additional methods."""
    hub, user, password = call.hub, require_session(call)[0], has_password(call)
    with hub.store.view() as view:
        linked = identities.of_user(view, user.username) is not None
        factor = two_factor.enabled(view, user.username)
    provider = hub.auth.sso.settings if linked else None
    return pages.page(
        "sign_in/login_confirm.html"
        if password and provider is None
        else "sign_in/login_confirm_sso.html",
        status=status,
        back=back,
        error_message=error_message,
        provider=provider,
        password=password,
        factor=factor is not None,
        mail=_may_mail(call),
        has_round_trip=sessions.has_recent_round_trip(require_session(call)[1], call.now),
    )


def has_password(call: Call) -> bool:
    """Whether the signed-in user has a password and password sign-in is enabled."""
    return require_session(call)[0].password_hash is not None and call.hub.password_sign_in


def can_confirm_locally(call: Call) -> bool:
    """Whether the user has a password, 2FA or email. A mail server counts even while it fails."""
    hub, user = call.hub, require_session(call)[0]
    voters = hub.settings.published().voter_rows
    has_smtp = hub.sender.enabled or any(row.values["SMTP_URL"].text for row in voters)
    with hub.store.view() as view:
        return has_password(call) or has_smtp or two_factor.enabled(view, user.username) is not None


def _may_mail(call: Call) -> bool:
    """Whether the signed-in user may reauthenticate with an emailed link."""
    return not has_password(call) and call.hub.sender.enabled and require_session(call)[0].verified


@routes.post("/login/confirm", allow=SIGNED_IN)
async def confirm(call: Call) -> StreamResponse:
    """Reauthenticate with a password."""
    user, session = require_session(call)
    try:
        found = await auth.verify_password(call, user.username, form_secret(call, "password"))
    except TooManyRequests as error:
        return confirm_form(call, return_paths.requested(call), str(error), 429)
    if found is None:
        return confirm_form(call, return_paths.requested(call), "Incorrect password", 401)
    await call.hub.store.transact(sessions.confirm, session.id, call.now)
    return pages.redirect(return_paths.requested(call))


@routes.post("/login/confirm/code", allow=SIGNED_IN)
@forms.Form(page="/login/confirm")
async def confirm_by_code(call: Call) -> StreamResponse:
    """Reauthenticate with a second factor, for providers that cannot force a new sign-in."""
    user, session = require_session(call)
    with call.hub.store.view() as view:
        linked = identities.of_user(view, user.username) is not None
    if has_password(call) and (not linked or call.hub.auth.sso.settings is None):
        raise NotFound
    try:
        error_message = await _verify_code(call, user.username, form_text(call, "code"))
    except TooManyRequests as error:
        return confirm_form(call, return_paths.requested(call), str(error), 429)
    if error_message:
        return confirm_form(call, return_paths.requested(call), error_message, 401)
    await call.hub.store.transact(sessions.confirm, session.id, call.now)
    return pages.redirect(return_paths.requested(call))


@routes.post("/login/confirm/mail", allow=SIGNED_IN)
@forms.Form(page="/login/confirm")
async def mail_link(call: Call) -> StreamResponse:
    """Email a reauthentication link to a user who has no usable password."""
    if not _may_mail(call):
        raise NotFound
    try:
        await account_emails.confirm_sign_in(
            call, require_session(call)[0].username, return_paths.requested(call)
        )
    except TooManyRequests as error:
        return confirm_form(call, return_paths.requested(call), str(error), 429)
    return pages.page("sign_in/login_link.html", key=None, back=return_paths.requested(call))


@routes.get("/login/confirm/link", allow=SIGNED_IN)
async def show_link(call: Call) -> StreamResponse:
    """Show the emailed link's form. A GET must not confirm, as email scanners follow links."""
    key = str(call.query.get("key", ""))
    with call.hub.store.view() as view:
        users.find_link(view, call.hub.secret_hash(key), users.CONFIRM, call.now)
    return pages.page("sign_in/login_link.html", key=key, back=return_paths.requested(call))


@routes.post("/login/confirm/link", allow=SIGNED_IN)
async def confirm_by_link(call: Call) -> StreamResponse:
    """Reauthenticate the session that opened the link, even if another one requested it."""
    user, session = require_session(call)
    token_hash = call.hub.secret_hash(form_secret(call, "key"))
    await call.hub.store.transact(
        users.confirm_by_link, token_hash, user.username, session.id, call.now
    )
    return pages.redirect(return_paths.requested(call))


def _is_from_own_page(call: Call) -> bool:
    """Over plain HTTP, browsers do not report the origin.

    There, only a sibling host can send the cookie with a form, and it could also overwrite it.
    """
    if "Sec-Fetch-Site" in call.request.headers:
        return browser_sessions.is_same_origin(call)
    return call.hub.url.startswith("http://") and bool(form_text(call, "account"))


@sign_out_routes.post("/logout", allow=ANYONE)
@forms.Form(page="/")
async def sign_out(call: Call) -> StreamResponse:
    """Revoke the current browser session."""
    if not _is_from_own_page(call):
        browser_sessions.check_csrf(call)
    if call.session is not None:
        with suppress(NotFound):  # a double click
            await call.hub.store.transact(
                sessions.revoke, call.origin, call.session.owner, call.session.id, call.now
            )
    response = pages.redirect("/")
    if browser_sessions.session_cookie(call.hub) in call.request.cookies:  # not from another site
        browser_sessions.clear_session_cookie(call, response)
    interrupted_forms.discard(call, response)
    return response
