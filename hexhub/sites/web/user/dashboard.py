"""The account of the signed-in user: profile, password, sessions, audit log, deletion."""

from __future__ import annotations

from aiohttp.web import Response, StreamResponse

from hexhub.domain.accounts import sessions, users
from hexhub.domain.auth import oauth_clients
from hexhub.domain.core import validation
from hexhub.domain.lifecycle import accounts
from hexhub.errors import Errors, Invalid, NotFound, TooManyRequests
from hexhub.http import auth
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Account, OauthClient, SessionUse, User
from hexhub.sites.web.common import audit_log, browser_sessions, edit_forms, forms, pages
from hexhub.sites.web.common.form_pipelines import (
    RECENTLY_AUTHENTICATED,
    SIGNED_IN,
    form_pipeline,
    form_secret,
    form_text,
    require_session,
)
from hexhub.sites.web.sign_in.login import has_password

routes = Routes(form_pipeline)

PASSWORD_CHANGED = "Password changed. All other sessions were revoked."
PASSWORDS = {"current": "Current password", "password": "New password"}


@routes.get("/dashboard", allow=SIGNED_IN)
async def profile(call: Call) -> StreamResponse:
    """Show the profile form."""
    return _profile(call, {})


def _profile(call: Call, errors: Errors, status: int = 200) -> Response:
    user = require_session(call)[0]
    return pages.page(
        "user/dashboard_profile.html",
        status=status,
        user=user,
        services=accounts.HANDLES,
        stored=_profile_fields(user),
        errors=errors,
    )


def _profile_fields(user: User) -> edit_forms.Fields:
    handles = accounts.handles(user)
    fields = {f"handle:{service}": handles.get(service, "") for service in accounts.HANDLES}
    return fields | {"full_name": user.full_name or ""}


@routes.post("/dashboard/profile", allow=SIGNED_IN)
@forms.Form("Save profile", "Profile saved.", "full_name, handle:*", page="/dashboard")
async def save_profile(call: Call) -> StreamResponse:
    """Change full name and handles."""
    edit_forms.merge(call, _profile_fields(require_session(call)[0]))
    typed = {service: form_text(call, f"handle:{service}") for service in accounts.HANDLES}
    try:
        await call.hub.store.transact(
            accounts.update_profile,
            call.origin,
            require_session(call)[0].username,
            form_text(call, "full_name"),
            typed,
            call.now,
        )
    except Invalid as error:
        return _profile(call, error.errors, 422)
    return pages.redirect("/dashboard")


# Password


@routes.get("/dashboard/password", allow=SIGNED_IN)
async def password(call: Call) -> StreamResponse:
    """Show the change password form."""
    if not call.hub.password_sign_in:
        raise NotFound
    return pages.page("user/dashboard_password.html", errors={})


@routes.post("/dashboard/password", allow=SIGNED_IN)
@forms.Form("Change password", PASSWORD_CHANGED, secrets=PASSWORDS)
async def change_password(call: Call) -> StreamResponse:
    """Verify the current password, set the new one and revoke all other sessions."""
    hub, new = call.hub, form_secret(call, "password")
    if not hub.password_sign_in:
        raise NotFound
    user, session = require_session(call)
    try:
        validation.check({"password": validation.password(new)})
        if await auth.verify_password(call, user.username, form_secret(call, "current")) is None:
            raise Invalid({"current": "is wrong"})
        hashed = await hub.auth.passwords.hash(new)
        await hub.store.transact(
            users.set_password,
            call.origin,
            user.username,
            hashed,
            call.now,
            keep=session.id,
        )
    except Invalid as error:
        return pages.page("user/dashboard_password.html", status=422, errors=error.errors)
    return pages.redirect("/dashboard/password")


# Sessions


@routes.get("/dashboard/sessions", allow=SIGNED_IN)
async def show_sessions(call: Call) -> StreamResponse:
    """List the user's browser sessions and authorized clients."""
    user, session = require_session(call)
    with call.hub.store.view() as view:
        rows = [
            {
                "session": row,
                "use": view.get(SessionUse, row.id),
                "client": _client_name(oauth_clients.get_client(view, row.client)),
                "mine": row.id == session.id,
            }
            for row in sessions.live(view, Account.format_user(user.username), call.now)
        ]
    return pages.page("user/dashboard_sessions.html", rows=rows)


def _client_name(client: OauthClient | None) -> str | None:
    return client.name if client else None


@routes.post("/dashboard/sessions/{session}/revoke", allow=SIGNED_IN)
@forms.Form("Revoke session", "Session revoked.", page="/dashboard/sessions")
async def revoke_session(call: Call) -> StreamResponse:
    """Revoke a session and all of its tokens."""
    own = require_session(call)[1]
    await call.hub.store.transact(
        sessions.revoke, call.origin, own.owner, call.path["session"], call.now
    )
    response = pages.redirect("/dashboard/sessions")
    if call.path["session"] == own.id:
        browser_sessions.clear_session_cookie(call, response)
    return response


@routes.post("/dashboard/sessions/revoke", allow=SIGNED_IN)
@forms.Form("Revoke other sessions", "Other sessions revoked.", page="/dashboard/sessions")
async def revoke_others(call: Call) -> StreamResponse:
    """Revoke every session except the current one."""
    user, own = require_session(call)
    await call.hub.store.transact(
        sessions.sign_out, call.origin, user.username, call.now, but=own.id
    )
    return pages.redirect("/dashboard/sessions")


# Audit log


@routes.get("/dashboard/audit", allow=SIGNED_IN)
async def show_audit(call: Call) -> StreamResponse:
    """Show or export the user's audit log, newest first."""
    username = require_session(call)[0].username
    if "export" in call.query:
        return await audit_log.export(call, ("user", username))
    found = await audit_log.search(call, ("user", username))
    return pages.page("user/dashboard_audit.html", found=found)


# Deleting the account


@routes.get("/dashboard/delete", allow=RECENTLY_AUTHENTICATED)
async def ask_to_delete(call: Call) -> StreamResponse:
    """Show the account deletion form."""
    return _delete_form(call, {})


def _delete_form(call: Call, errors: Errors, status: int = 200) -> Response:
    return pages.page(
        "user/dashboard_delete.html",
        status=status,
        user=require_session(call)[0],
        password=has_password(call),
        errors=errors,
    )


@routes.post("/dashboard/delete", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Delete account", fields="username", secrets={"password": "Password"})
async def delete(call: Call) -> StreamResponse:
    """Delete the account after checking the entered username and password, if it has one."""
    user = require_session(call)[0]
    try:
        if form_text(call, "username") != user.username:
            raise Invalid({"username": "enter your username to confirm"})
        if has_password(call) and (
            await auth.verify_password(call, user.username, form_secret(call, "password")) is None
        ):
            raise Invalid({"password": "is wrong"})
        await call.hub.store.transact(accounts.delete, call.origin, user.username, call.now)
    except (Invalid, TooManyRequests) as error:
        errors = error.errors if isinstance(error, Invalid) else {"password": str(error)}
        return _delete_form(call, errors, 422)
    response = pages.redirect("/")
    browser_sessions.clear_session_cookie(call, response)
    return response
