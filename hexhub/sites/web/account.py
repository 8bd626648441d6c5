"""The pipelines of pages with forms: they require a sign-in, and check where a form came from."""

from __future__ import annotations

import re
from collections.abc import Callable
from urllib.parse import quote

from aiohttp.web import StreamResponse

from hexhub.domain import sessions
from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Access, Handler
from hexhub.schema import Session, User
from hexhub.sites.web import browser_sessions, flash, lockouts, pages, typed

PERSON = Access("who is signed in", credentials=True)
CONFIRMED = Access("who is signed in and gave the password lately", credentials=True)
ANYONE = pages.ANYONE

PAGES_OF_FORMS = (
    (re.compile(r"/orgs/([^/]+)/(members|keys|policies)(/.*)?"), r"/orgs/\1?show=\2"),
    (re.compile(r"(/orgs/[^/]+/publishing)/.*"), r"\1"),
    (re.compile(r"/dashboard/profile"), "/dashboard"),
    (re.compile(r"/oauth/device/authorize"), "/oauth/device"),
    (re.compile(r"(/dashboard/[a-z]+)/.*"), r"\1"),
)
"""Paths that only receive forms, with the pages that contain these forms."""


async def forms(
    call: Call, handler: Handler, *, page_of: Callable[[Call], str] | None = None
) -> StreamResponse:
    """Redirect to the sign-in, ask for the password again when it was given too long ago, and check forms.
    `page_of` gives the page to return to when the form's own path has none.
    """

    async def checked(call: Call) -> StreamResponse:
        allow, sent = call.route.allow, call.request.method not in ("GET", "HEAD")
        if sent:
            if browser_sessions.outdated(call):
                return _to("/login", call, page_of, sent)
            browser_sessions.check_form(call)
        else:
            browser_sessions.greet(call)
        if allow.credentials and call.session is None:
            return _to("/login", call, page_of, sent)
        if allow is CONFIRMED and not sessions.confirmed(signed_in(call)[1], call.now):
            return _to("/login/confirm", call, page_of, sent)
        try:
            response = await handler(call)
        except lockouts.ConfirmationRequired as warning:
            path = call.request.raw_path.partition("?")[0]
            back = page_of(call) if page_of else _page_of_form(path)
            return lockouts.confirmation_page(call, warning, browser_sessions.local_path(back))
        if sent and allow.credentials:
            flash.attach_default(call, response)
        return response

    return await pages.web(call, checked)


def _to(page: str, call: Call, page_of: Callable[[Call], str] | None, sent: bool) -> StreamResponse:
    """Go to a page that leads back here, where the form holds what was typed."""
    here = call.request.raw_path
    if sent:
        here = page_of(call) if page_of else _page_of_form(here.partition("?")[0])
    response = pages.redirect(f"{page}?return={quote(browser_sessions.local_path(here), safe='/')}")
    if sent:
        typed.keep(call, response)
    return response


def _page_of_form(path: str) -> str:
    for pattern, page in PAGES_OF_FORMS:
        if found := pattern.fullmatch(path):
            return found.expand(page)
    return path


def signed_in(call: Call) -> tuple[User, Session]:
    """The user who is signed in. Raises NotFound when nobody is."""
    if call.actor.user is None or call.session is None:
        raise NotFound
    return call.actor.user, call.session


def text(call: Call, name: str) -> str:
    """A field of a form, without blanks around it."""
    value = call.body.get(name)
    return value.strip() if isinstance(value, str) else ""


def secret(call: Call, name: str) -> str:
    """A password field of a form, exactly as it was typed."""
    value = call.body.get(name)
    return value if isinstance(value, str) else ""
