"""The request pipeline for pages with forms: authentication and CSRF protection.

Sensitive forms require authentication within the last hour.
"""

from __future__ import annotations

import asyncio
from urllib.parse import quote

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import sessions
from hexhub.domain.core import change_notices
from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Access, Handler
from hexhub.schema import Session, User
from hexhub.sites.shared.accounts import request_notices
from hexhub.sites.web.common import (
    browser_sessions,
    flash,
    forms,
    interrupted_forms,
    lockouts,
    pages,
    repeated_forms,
    return_paths,
    targets,
)

SIGNED_IN = Access("who is signed in", credentials=True)
RECENTLY_AUTHENTICATED = Access("who is signed in and gave the password lately", credentials=True)
ANYONE = pages.ANYONE


class ReauthenticationRequired(Exception):
    """A form that accepts a round trip would grant administrative access."""


def require_reauthentication(call: Call) -> None:
    """Raise ReauthenticationRequired if the session has only made a round trip."""
    if not sessions.is_recently_confirmed(require_session(call)[1], call.now):
        raise ReauthenticationRequired


def _is_confirmed(call: Call) -> bool:
    session = require_session(call)[1]
    return sessions.is_recently_confirmed(session, call.now) or (
        forms.of(call).accepts_round_trip and sessions.has_recent_round_trip(session, call.now)
    )


async def form_pipeline(call: Call, handler: Handler) -> StreamResponse:
    """Check the CSRF token and require sign-in or reauthentication, then run the handler."""
    sent = call.request.method not in ("GET", "HEAD")

    def form_page() -> str:
        return browser_sessions.local_path(return_paths.origin_page(call))

    async def checked(call: Call) -> StreamResponse:
        allow = call.route.allow
        if sent:
            if browser_sessions.form_session_expired(call):
                return _interrupt(call, "/login", form_page())
            if interrupted_forms.is_from_earlier_session(call):
                return _offer_again(call, form_page())
            browser_sessions.check_csrf(call)
        else:
            browser_sessions.ensure_visitor_cookie(call)
        if allow.credentials and call.session is None:
            return _interrupt(call, "/login", form_page())
        if allow is RECENTLY_AUTHENTICATED and not _is_confirmed(call):
            return _interrupt(call, "/login/confirm", form_page())
        fields = forms.safe_fields(call)  # an edit form's handler replaces them
        try:
            response = await targets.run(call, handler)
        except ReauthenticationRequired:
            return _interrupt(call, "/login/confirm", form_page())
        except lockouts.ConfirmationRequired as warning:
            response = lockouts.confirmation_page(call, warning, form_page())
        except targets.Outdated as problem:
            page = forms.page_of(call) if problem.is_deleted else form_page()
            response = pages.redirect(page, message=f"\n{problem}")
        if sent:
            interrupted_forms.forget(call, response, fields)
        if sent and allow.credentials:
            flash.attach_default(call, response)
        if sent and response.status == 303:
            flash.attach_notices(call, response, await request_notices.take(call))
        return response

    async def once(call: Call) -> StreamResponse:
        return await repeated_forms.run_once(call, checked, form_page())

    with change_notices.collecting(asyncio.current_task):
        return await pages.web(call, once if sent else checked)


async def link_pipeline(call: Call, handler: Handler) -> StreamResponse:
    """Run the handler of a one-time link once. The link's secret replaces the CSRF token."""
    return await pages.web(call, lambda call: repeated_forms.run_once(call, handler, "/login"))


def _offer_again(call: Call, page: str) -> StreamResponse:
    """Retain a form that was opened before the browser's current sign-in, without applying it."""
    if not call.route.allow.credentials or call.raw_path.startswith("/login/"):
        note = f"\n{flash.NOTE}You have signed in as {call.actor.name} in another tab."
        return pages.redirect(return_paths.requested(call), message=note)
    response = pages.redirect(page)
    interrupted_forms.save(call, response)
    return response


def _interrupt(call: Call, page: str, back: str) -> StreamResponse:
    """Redirect to `page` with a return path, and retain a submitted form."""
    sent = call.route.method != "GET"
    if sent and call.raw_path.startswith("/login/confirm"):
        # A new sign-in replaces the reauthentication.
        return pages.redirect(return_paths.with_return(page, return_paths.requested(call)))
    response = pages.redirect(f"{page}?return={quote(back, safe='/')}")
    if sent:
        interrupted_forms.save(call, response)
    return response


def require_session(call: Call) -> tuple[User, Session]:
    """Return the signed-in user and session. Raises NotFound for anonymous requests."""
    if call.actor.user is None or call.session is None:
        raise NotFound
    return call.actor.user, call.session


def form_text(call: Call, name: str) -> str:
    """Return a form field without surrounding whitespace."""
    value = call.body.get(name)
    return value.strip() if isinstance(value, str) else ""


def form_secret(call: Call, name: str) -> str:
    """Return a password or token field, preserving whitespace."""
    value = call.body.get(name)
    return value if isinstance(value, str) else ""
