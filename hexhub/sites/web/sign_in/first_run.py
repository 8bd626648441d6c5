"""Creates the first administrator through a one-time link printed at startup."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import first_run_tokens, sessions, users
from hexhub.domain.core import validation
from hexhub.errors import Invalid, NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.web.common import browser_sessions, pages

routes = Routes(pages.web)


def _check_token(call: Call) -> str:
    """Validate and return the first-run token, which any member may have issued. Raises NotFound."""
    hub, given = call.hub, str(call.parameter("token") or "")
    valid = first_run_tokens.is_valid(
        hub.keys.hashing_key, hub.node.status().cluster, given, call.now
    )
    with hub.store.view() as view:
        taken = bool(users.administrators(view))
    if taken or not valid:
        raise NotFound(
            "This hub already has an administrator. Sign in, or ask them for an account."
            if taken
            else "This link is no longer valid. Restart the node for a new one."
        )
    return given


@routes.get("/first-run", allow=pages.LINK_HOLDER)
async def show(call: Call) -> StreamResponse:
    """Show the form for creating the first administrator."""
    return pages.page(
        "sign_in/first_run.html", token=_check_token(call), errors={}, username="", email=""
    )


@routes.post("/first-run", allow=pages.LINK_HOLDER)
async def create(call: Call) -> StreamResponse:
    """Create the administrator and sign them in, which invalidates the link."""
    token = _check_token(call)
    hub, password = call.hub, call.body.get("password")
    username, email = call.body.get("username"), call.body.get("email")
    try:
        validation.check(
            {
                "username": validation.username(username),
                "email": validation.address(email),
                "password": validation.password(password) if hub.password_sign_in else None,
            }
        )
        hashed = await hub.auth.passwords.hash(str(password)) if hub.password_sign_in else None
        user = await hub.store.transact(
            users.create_first_administrator, call.origin, username, email, hashed, call.now
        )
    except Invalid as error:
        return pages.page(
            "sign_in/first_run.html",
            status=422,
            token=token,
            errors=error.errors,
            username=str(username or ""),
            email=str(email or ""),
        )
    session, cookie = browser_sessions.new_session(call, user.username)
    await hub.store.transact(sessions.create, call.origin, session, call.now)
    response = pages.redirect("/admin")
    browser_sessions.set_session_cookie(call, response, cookie)
    return response
