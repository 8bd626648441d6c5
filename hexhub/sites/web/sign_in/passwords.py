"""Sets a password through a one-time link from the operator or a password reset email.

If password sign-in is disabled, the operator's link signs the user in once instead.
"""

from __future__ import annotations

from aiohttp.web import Response, StreamResponse

from cluster import Transaction
from hexhub.domain.accounts import users
from hexhub.domain.core import validation
from hexhub.domain.core.actors import NOBODY
from hexhub.errors import Forbidden, Invalid, NotFound, TooManyRequests
from hexhub.http import auth
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import User
from hexhub.sites.shared.accounts import account_emails
from hexhub.sites.web.common import browser_sessions, pages, return_paths
from hexhub.sites.web.common.form_pipelines import ANYONE, form_pipeline, form_text, link_pipeline
from hexhub.sites.web.sign_in import login

routes = Routes(link_pipeline)
"""The key in these forms is a secret, so they need no session."""
reset_routes = Routes(form_pipeline)


def _token_hash(call: Call) -> str:
    return call.hub.secret_hash(str(call.parameter("key") or ""))


@routes.get("/password/new", allow=pages.LINK_HOLDER)
async def show(call: Call) -> StreamResponse:
    """Show the new password form. Without a key, redirect to the password reset form."""
    if "key" not in call.query:
        return pages.redirect("/password/reset")
    with call.hub.store.view() as view:
        link = account_emails.find_password_link(view, call, _token_hash(call))
    browser_sessions.ensure_visitor_cookie(call)
    if not call.hub.password_sign_in:
        return pages.page(
            "sign_in/password_link.html", username=link.username, key=call.parameter("key")
        )
    return pages.page(
        "sign_in/password.html", username=link.username, key=call.parameter("key"), errors={}
    )


@routes.post("/password/new", allow=pages.LINK_HOLDER)
async def change(call: Call) -> StreamResponse:
    """Set the password and sign in. Invalidates the link and all other sessions."""
    hub, password, token_hash = call.hub, call.body.get("password"), _token_hash(call)
    if not hub.password_sign_in:
        raise Forbidden(auth.PASSWORDS_OFF)
    with hub.store.view() as view:
        link = account_emails.find_password_link(view, call, token_hash)
    try:
        validation.check({"password": validation.password(password)})
    except Invalid as error:
        return pages.page(
            "sign_in/password.html",
            status=422,
            username=link.username,
            key=call.parameter("key"),
            errors=error.errors,
        )
    hashed = await hub.auth.passwords.hash(str(password))

    def use_link(tx: Transaction) -> User:
        account_emails.find_password_link(tx, call, token_hash)
        return users.use_password_link(tx, call.origin, token_hash, hashed, call.now)

    user = await hub.store.transact(use_link)
    revoked = call.session is not None and call.actor.name == user.username
    call.session = None
    if revoked:
        call.actor = NOBODY
    try:
        browser_sessions.check_csrf(call)
    except Forbidden:
        # Prevent login CSRF: another site must not sign this browser in to an attacker's account.
        response = pages.page("sign_in/password_done.html", username=user.username, url=hub.url)
        browser_sessions.clear_session_cookie(call, response)
        return response
    if revoked:
        # The second factor's form must not bind its CSRF token to the session that just ended.
        call.visitor = None
        browser_sessions.ensure_visitor_cookie(call)
    back = return_paths.remembered(call)
    signed_in = await login.continue_sign_in(call, user.username, back, call.now)
    return_paths.forget(call, signed_in)
    return signed_in


@reset_routes.get("/password/reset", allow=ANYONE)
async def show_reset_form(call: Call) -> StreamResponse:
    """Show the password reset form."""
    if not call.hub.password_sign_in:
        return pages.redirect(return_paths.sign_in_url(call))
    return _reset_page(call, sent=False)


def _reset_page(
    call: Call, *, sent: bool, error_message: str | None = None, status: int = 200
) -> Response:
    return pages.page(
        "sign_in/password_reset.html",
        status=status,
        sent=sent,
        back=return_paths.requested(call),
        error_message=error_message,
        sends_email=call.hub.sender.enabled,
    )


@reset_routes.post("/password/reset", allow=ANYONE)
async def send_reset_link(call: Call) -> StreamResponse:
    """Email a reset link. The response does not reveal whether the account exists."""
    try:
        await account_emails.reset_password(call, form_text(call, "username"))
    except TooManyRequests as error:
        return _reset_page(call, sent=False, error_message=str(error), status=429)
    response = _reset_page(call, sent=True)
    return_paths.remember(call, response)
    return response


@reset_routes.post("/login/link", allow=ANYONE)
async def sign_in(call: Call) -> StreamResponse:
    """Sign in with the operator's one-time link when password sign-in is disabled."""
    if call.hub.password_sign_in:
        raise NotFound

    def use_link(tx: Transaction) -> str:
        link = account_emails.find_password_link(tx, call, _token_hash(call))
        tx.delete(link)
        return link.username

    username = await call.hub.store.transact(use_link)
    return await login.continue_sign_in(call, username, return_paths.HOME, call.now)
