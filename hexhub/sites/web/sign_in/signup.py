"""The sign-up form, available when registration is open."""

from __future__ import annotations

from aiohttp.web import Response, StreamResponse

from hexhub.domain.accounts import users
from hexhub.domain.core import validation
from hexhub.errors import Errors, Invalid, NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.shared.accounts import account_emails
from hexhub.sites.web.common import pages, return_paths
from hexhub.sites.web.common.form_pipelines import ANYONE, form_pipeline, form_secret, form_text
from hexhub.sites.web.sign_in.login import start_session

routes = Routes(form_pipeline)


def _require_open(call: Call) -> None:
    if not call.hub.registration_open:
        raise NotFound("Registration is closed. Ask an administrator for an account.")


def _form(call: Call, errors: Errors, status: int = 200) -> Response:
    return pages.page(
        "sign_in/signup.html",
        status=status,
        errors=errors,
        back=return_paths.requested(call),
        username=form_text(call, "username"),
        email=form_text(call, "email"),
    )


@routes.get("/signup", allow=ANYONE)
async def show(call: Call) -> StreamResponse:
    """Show the sign-up form."""
    _require_open(call)
    return _form(call, {})


@routes.post("/signup", allow=ANYONE)
async def create(call: Call) -> StreamResponse:
    """Create the account, send a verification email if required, and sign in."""
    _require_open(call)
    hub, password = call.hub, form_secret(call, "password")
    try:
        validation.check({"password": validation.password(password)})
        user = await hub.store.transact(
            users.create,
            call.origin,
            form_text(call, "username"),
            form_text(call, "email"),
            await hub.auth.passwords.hash(password),
            call.now,
            verified=not hub.confirm_addresses,
        )
    except Invalid as error:
        return _form(call, error.errors, 422)
    if hub.confirm_addresses and user.primary is not None:
        await account_emails.verify_address(call, user.username, user.primary.address)
    return await start_session(call, user.username)
