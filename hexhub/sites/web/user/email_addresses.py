"""Pages for managing and verifying the signed-in user's email addresses."""

from __future__ import annotations

from functools import partial
from urllib.parse import urlencode

from aiohttp.web import Response, StreamResponse

from hexhub.domain.accounts import emails, users
from hexhub.errors import Errors, Invalid
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.shared.accounts import account_emails
from hexhub.sites.web.common import forms, pages
from hexhub.sites.web.common.form_pipelines import (
    RECENTLY_AUTHENTICATED,
    SIGNED_IN,
    form_pipeline,
    form_text,
    require_session,
)

routes = Routes(form_pipeline)
form = partial(forms.Form, fields="email", page="/dashboard/emails")


@routes.get("/dashboard/emails", allow=SIGNED_IN)
async def index(call: Call) -> StreamResponse:
    """List the user's email addresses."""
    return _page(call, {})


def _page(call: Call, errors: Errors, status: int = 200) -> Response:
    with call.hub.store.view() as view:
        user = users.find(view, require_session(call)[0].username)
    return pages.page(
        "user/dashboard_emails.html",
        status=status,
        user=user,
        errors=errors,
        sent=call.query.get("sent"),
    )


@routes.post("/dashboard/emails", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Add email address", "{email} added.", "email")
async def add(call: Call) -> StreamResponse:
    """Add an email address, and send a verification link if verification is required."""
    hub, user = call.hub, require_session(call)[0]
    address = form_text(call, "email").lower()
    if any(each.address == address for each in user.emails):
        return _page(call, {"email": "Your account already has this email address."}, 422)
    try:
        await hub.store.transact(
            emails.add,
            call.origin,
            user.username,
            address,
            call.now,
            verified=not hub.confirm_addresses,
        )
    except Invalid as error:
        return _page(call, error.errors, 422)
    if hub.confirm_addresses:
        await account_emails.verify_address(call, user.username, address)
        return pages.redirect(f"/dashboard/emails?{urlencode({'sent': address})}", message="")
    return pages.redirect("/dashboard/emails")


@routes.post("/dashboard/emails/{action}", allow=RECENTLY_AUTHENTICATED)
@form("Make address primary", "{email} is now your primary address.", when="action=primary")
@form("Make address public", "{email} is now your public address.", when="action=public")
@form("Hide email address", "Your profile shows no email address.", when="action=hide")
@form("Remove email address", "{email} removed.", when="action=remove")
@form("Verify email address", "{email} verified.")
async def change(call: Call) -> StreamResponse:
    """Make an address primary or public, hide the public one, resend its link, or remove it."""
    store, username = call.hub.store, require_session(call)[0].username
    address, arguments = form_text(call, "email"), (call.origin, username)
    try:
        match call.path["action"]:
            case "primary":
                await store.transact(emails.choose_primary, *arguments, address, call.now)
            case "public":
                await store.transact(emails.choose_public, *arguments, address, call.now)
            case "hide":
                await store.transact(emails.choose_public, *arguments, None, call.now)
            case "remove":
                await store.transact(emails.remove, *arguments, address, call.now)
            case "resend" if not call.hub.confirm_addresses:
                await store.transact(
                    emails.mark_verified, *arguments, address, call.now, proven=False
                )
            case "resend":
                await account_emails.verify_address(call, username, address)
                return pages.redirect(
                    f"/dashboard/emails?{urlencode({'sent': address})}", message=""
                )
            case _:
                return pages.error(404)
    except Invalid as error:
        return _page(call, error.errors, 422)
    return pages.redirect("/dashboard/emails")


@routes.get("/email/verify", allow=pages.LINK_HOLDER)
async def show_verification(call: Call) -> StreamResponse:
    """Show the verification form. A GET must not verify, because email scanners follow links."""
    with call.hub.store.view() as view:
        link = users.find_link(view, _token_hash(call), emails.PURPOSE, call.now)
    return pages.page("user/email_verify.html", link=link, key=call.parameter("key"), done=False)


@routes.post("/email/verify", allow=pages.LINK_HOLDER)
async def verify(call: Call) -> StreamResponse:
    """Mark the address as verified."""
    with call.hub.store.view() as view:
        link = users.find_link(view, _token_hash(call), emails.PURPOSE, call.now)
    await call.hub.store.transact(emails.verify, call.origin, _token_hash(call), call.now)
    return pages.page("user/email_verify.html", link=link, key="", done=True)


def _token_hash(call: Call) -> str:
    return call.hub.secret_hash(str(call.parameter("key") or ""))
