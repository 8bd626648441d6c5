"""Creates the first administrator and organization through a one-time link printed at startup."""

from __future__ import annotations

from dataclasses import replace

from aiohttp.web import StreamResponse

from cluster import Transaction
from hexhub.domain.accounts import first_run_tokens, organizations, sessions, users
from hexhub.domain.catalog import public_packages
from hexhub.domain.core import validation
from hexhub.domain.core.actors import Actor
from hexhub.errors import Invalid, NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import User
from hexhub.schema.public_packages import ALLOW
from hexhub.sites.web.common import browser_sessions, forms, pages
from hexhub.sites.web.common.form_pipelines import form_text, link_pipeline

routes = Routes(link_pipeline)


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
    return pages.page("sign_in/first_run.html", token=_check_token(call), errors={})


def _initialize(tx: Transaction, call: Call, hashed: str | None) -> User:
    """One transaction, so that an invalid organization leaves the link usable."""
    username, email, now = call.body.get("username"), call.body.get("email"), call.now
    user = users.create_first_administrator(tx, call.origin, username, email, hashed, now)
    origin = replace(call.origin, actor=Actor(user=user))
    if name := form_text(call, "organization").strip():
        organizations.create(tx, origin, name, user.username, now)
    if form_text(call, "public_packages"):
        public_packages.put(tx, origin, ALLOW, now)
    return user


@routes.post("/first-run", allow=pages.LINK_HOLDER)
@forms.Form(fields="username, email, organization, public_packages")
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
        user = await hub.store.transact_in_thread(_initialize, call, hashed)
    except Invalid as error:
        return pages.page("sign_in/first_run.html", status=422, token=token, errors=error.errors)
    session, cookie = browser_sessions.new_session(call, user.username)
    await hub.store.transact(sessions.create, call.origin, session, call.now)
    response = pages.redirect("/admin")
    browser_sessions.set_session_cookie(call, response, cookie)
    return response
