"""The request pipeline for pages with forms: authentication and CSRF protection.

Sensitive forms require authentication within the last hour.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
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
    enrollment,
    flash,
    form_state,
    lockouts,
    pages,
    return_paths,
)

SIGNED_IN = Access("who is signed in", credentials=True)
RECENTLY_AUTHENTICATED = Access("who is signed in and gave the password lately", credentials=True)
ANYONE = pages.ANYONE

PAGES_OF_FORMS = (
    (re.compile(r"/orgs/([^/]+)/(members|keys|policies)(/.*)?"), r"/orgs/\1?show=\2"),
    (re.compile(r"(/orgs/[^/]+/publishing)/.*"), r"\1"),
    (re.compile(r"/dashboard/profile"), "/dashboard"),
    (re.compile(r"(/dashboard/[a-z]+)/.*"), r"\1"),
)
"""Maps form action paths to the pages that contain the forms."""
ROUND_TRIP_ROUTES = frozenset(
    (
        *("/oauth/authorize", "/oauth/device", "/oauth/device/authorize"),
        *("/dashboard/keys", "/setup/key"),
        *(f"/dashboard/security/{step}" for step in ("begin", "setup", "confirm")),
    )
)
"""The routes for a first credential, for which a round trip to the SSO provider is enough."""


class ReauthenticationRequired(Exception):
    """A request to one of `ROUND_TRIP_ROUTES` would grant administrative access."""


def require_reauthentication(call: Call) -> None:
    """Raise ReauthenticationRequired if the session has only made a round trip."""
    if not sessions.is_recently_confirmed(require_session(call)[1], call.now):
        raise ReauthenticationRequired


def _is_confirmed(call: Call) -> bool:
    session = require_session(call)[1]
    return sessions.is_recently_confirmed(session, call.now) or (
        call.route.pattern in ROUND_TRIP_ROUTES
        and sessions.has_recent_round_trip(session, call.now)
    )


def _page_of_form(call: Call) -> str:
    path = call.raw_path
    for pattern, page in PAGES_OF_FORMS:
        if found := pattern.fullmatch(path):
            return found.expand(page)
    return path


async def form_pipeline(
    call: Call, handler: Handler, *, page_of: Callable[[Call], str] = _page_of_form
) -> StreamResponse:
    """Check the CSRF token and require sign-in or reauthentication, then run the handler.

    `page_of` returns the page to go back to when the form's action path has no page.
    """

    async def checked(call: Call) -> StreamResponse:
        allow, sent = call.route.allow, call.request.method not in ("GET", "HEAD")
        if sent:
            if browser_sessions.form_session_expired(call):
                return _redirect_with_return("/login", call, page_of, sent)
            browser_sessions.check_csrf(call)
        else:
            browser_sessions.ensure_visitor_cookie(call)
        if allow.credentials and call.session is None:
            return _redirect_with_return("/login", call, page_of, sent)
        if allow is RECENTLY_AUTHENTICATED and not _is_confirmed(call):
            return _redirect_with_return("/login/confirm", call, page_of, sent)
        try:
            response = await handler(call)
        except ReauthenticationRequired:
            return _redirect_with_return("/login/confirm", call, page_of, sent)
        except lockouts.ConfirmationRequired as warning:
            back = page_of(call)
            return lockouts.confirmation_page(call, warning, browser_sessions.local_path(back))
        if sent and allow.credentials:
            flash.attach_default(call, response)
        if sent and response.status == 303:
            flash.attach_notices(call, response, await request_notices.take(call))
        return response

    with change_notices.collecting(asyncio.current_task):
        return await pages.web(call, checked, page_of=page_of)


def _redirect_with_return(
    page: str, call: Call, page_of: Callable[[Call], str], sent: bool
) -> StreamResponse:
    """Redirect to `page` with a return path, preserving any submitted form values."""
    here = call.request.raw_path
    if sent and here.startswith("/login/confirm"):
        # A new sign-in replaces the reauthentication.
        return pages.redirect(return_paths.with_return(page, return_paths.requested(call)))
    if sent:
        here = page_of(call)
    response = pages.redirect(f"{page}?return={quote(browser_sessions.local_path(here), safe='/')}")
    if sent and not call.route.pattern.startswith(enrollment.PAGE):  # retain the interrupted form
        form_state.save(call, response)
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
