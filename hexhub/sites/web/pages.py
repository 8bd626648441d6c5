"""Builds pages: template, headers and error pages."""

from __future__ import annotations

import contextlib
import gzip
import secrets
from collections.abc import Mapping
from contextvars import ContextVar
from functools import cache, partial
from http import HTTPStatus
from urllib.parse import quote, urlsplit

from aiohttp.web import BaseRequest, Response, StreamResponse
from jinja2 import Environment, PackageLoader, StrictUndefined
from markupsafe import Markup

from cluster import ClusterError
from hexhub import __version__
from hexhub.derived import turns
from hexhub.domain import notices
from hexhub.errors import HubError, NotFound
from hexhub.formats.control_characters import for_markup
from hexhub.http import cut_off, responses
from hexhub.http.call import Call
from hexhub.http.link_previews import makes_previews
from hexhub.http.routes import Access, Handler
from hexhub.hub import Branding, Hub
from hexhub.sites.web import browser_sessions, flash, typed

ANYONE = browser_sessions.ANYONE
READER = Access("who may read here")
FOLLOWER = Access("who may read here, or has a key in the address")
LINK_HOLDER = Access("who holds the link")

THEMES = ("light", "dark", "system")

POLICY = (
    "default-src 'none'; style-src 'nonce-{nonce}'; script-src 'nonce-{nonce}'; "
    "img-src 'self' data:; connect-src 'self'; manifest-src 'self'; form-action 'self' {forms_to}; "
    "frame-ancestors 'none'; base-uri 'none'"
)
HEADERS = {
    "Cache-Control": "no-store",
    # The URL of a one-time link is a secret, which no other site may learn.
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Vary": "Accept, Accept-Encoding, Cookie",
}

TITLES = {
    400: "Bad request",
    401: "Sign in",
    403: "No permission",
    404: "Page not found",
    429: "Too many requests",
    500: "Internal error",
    503: "Temporarily unavailable",
}
SAID_ANYWAY = frozenset({"Page not found", "Bad request", "Too many requests"})
"""Messages that add nothing to the title."""
HINTS = {
    400: "Check the address, or start again from the package list.",
    401: "Sign in and try again.",
    403: "Your account may not do this. Ask an owner or an administrator.",
    404: "It may have moved, or it is private and you are not signed in.",
    409: "Reload the page: somebody may have changed the same thing.",
    422: "Go back, look at what was typed, and try again.",
    429: "Wait a minute, then try again.",
    500: "The error is in the log of this hub. Try again, or tell an administrator.",
    502: "The upstream sent an invalid answer. Try again later.",
    503: "Nothing was changed. Try again in a few seconds.",
}

_CALL: ContextVar[Call | None] = ContextVar("call", default=None)


@cache
def templates() -> Environment:
    """The templates of this folder, with what all of them may use."""
    from hexhub.sites.web import (
        assets,
        audit_values,
        form_errors,
        formatting,
        history,
        setup_lines,
        visibility,
    )

    made = Environment(
        loader=PackageLoader("hexhub.sites.web"),
        autoescape=True,
        finalize=_shown,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    for each in (formatting, visibility, form_errors, history, audit_values):
        made.filters.update(each.FILTERS)
    made.globals.update(asset=assets.address, snippet=setup_lines.snippet, version=__version__)
    return made


def _shown(value: object) -> object:
    """A value in a template, without control characters; existing markup was made from checked texts."""
    return for_markup(value) if isinstance(value, str) and not isinstance(value, Markup) else value


def wants_page(request: BaseRequest) -> bool:
    """Whether the client is a browser or makes previews of links, for paths that mean something else to
    package managers.
    """
    if "text/html" in request.headers.get("Accept", "").lower():
        return True
    return makes_previews(request.headers.get("User-Agent", "").encode("utf-8", "replace"))


def page(template: str, *, status: int = 200, forms_to: str = "", **values: object) -> Response:
    """A page from a template of this folder. `forms_to`: another origin that the page's forms may lead to."""
    nonce = secrets.token_urlsafe(16)
    text = templates().get_template(template).render(_context(nonce, values))
    return _answer(text, nonce, status, forms_to)


async def long_page(template: str, *, status: int = 200, **values: object) -> Response:
    """The same for a page that may list thousands of things: others are answered meanwhile."""
    nonce = secrets.token_urlsafe(16)
    parts = templates().get_template(template).generate(_context(nonce, values))
    return _answer("".join(await turns.gather(parts)), nonce, status)


def _context(nonce: str, values: Mapping[str, object]) -> dict[str, object]:
    """What every template may use, and the values of this page."""
    call = _CALL.get()
    return {
        "nonce": nonce,
        "theme": theme(call.request) if call else "system",
        "here": call.request.raw_path.partition("?")[0] if call else "/",
        "location": call.request.raw_path if call else "/",
        "site": call.hub.branding if call else Branding(),
        "purpose": purpose(call),
        "upstream_name": upstream_name(call.hub) if call else "",
        "actor": call.actor if call else None,
        "csrf": browser_sessions.form_token(call) if call else "",
        "hub": call.hub if call else None,
        "notice": _notice(call) if call else None,
        "flash": flash.read(call),
        "now": call.now if call else None,
        "query": str(call.query.get("search", "")) if call else "",
        "cookies": call.request.cookies if call else {},
        "typed": partial(typed.into, call),
        **values,
    }


def _answer(text: str, nonce: str, status: int, forms_to: str = "") -> Response:
    call = _CALL.get()
    headers = HEADERS | {"Content-Security-Policy": POLICY.format(nonce=nonce, forms_to=forms_to)}
    body = text.encode()
    if call and "gzip" in call.request.headers.get("Accept-Encoding", "") and len(body) > 1000:
        body = gzip.compress(body, 3, mtime=0)
        headers["Content-Encoding"] = "gzip"
    response = Response(
        status=status, body=body, headers=headers | {"Content-Type": "text/html; charset=utf-8"}
    )
    typed.forget(call, response, text)
    if flash.read(call):
        response.del_cookie(flash.COOKIE, path="/")
    return response


def upstream_name(hub: Hub) -> str:
    """What people call the upstream: hex.pm, or the host of another one; empty without any."""
    if hub.mirror is None:
        return ""
    host = urlsplit(hub.mirror.upstream.settings.urls["repo"]).hostname or ""
    return "hex.pm" if host == "repo.hex.pm" else host


def purpose(call: Call | None) -> str:
    """What this place is, in one sentence."""
    what = "Your team's packages and documentation"
    if call is not None and call.hub.mirror is not None:
        what += f", and every package of {upstream_name(call.hub)}"
    return f"{what}, for mix, rebar3 and Gleam."


def _notice(call: Call) -> str | None:
    """The operator's notice, and what this node cannot do at the moment."""
    parts = [cut_off.told(call), cut_off.SAID if call.hub.node.cut_off else None]
    with contextlib.suppress(ClusterError), call.hub.store.view() as view:
        found = notices.current(view)
        parts.append(found.text if found else None)
    return " ".join(part for part in parts if part) or None


def theme(request: BaseRequest) -> str:
    """The reader's colour theme, from a cookie that contains nothing else."""
    chosen = request.cookies.get("theme", "")
    return chosen if chosen in THEMES else "system"


def error(status: int, message: str | None = None) -> Response:
    """An error page, which says what to do."""
    title = TITLES.get(status) or HTTPStatus(status).phrase
    said = bool(message) and message not in SAID_ANYWAY and message != HTTPStatus(status).phrase
    return page(
        "error.html",
        status=status,
        code=status,
        title=title,
        message=message if said else None,
        hint=HINTS.get(status, ""),
    )


def redirect(address: str, *, status: int = 303, message: str | None = None) -> Response:
    """Redirect; after a form, with a GET. `message` replaces the form's default confirmation."""
    response = Response(status=status, headers={"Location": address, "Cache-Control": "no-store"})
    if message is not None and (call := _CALL.get()) is not None:
        flash.attach(call, response, message)
    return response


def _must_sign_in(call: Call) -> bool:
    """Whether this reader has to sign in first."""
    return call.hub.anonymous_read == "false" and call.actor.anonymous


def wants_page_anywhere(request: BaseRequest) -> bool:
    """Whether an unknown path is answered with a page: for browsers, outside the API."""
    return wants_page(request) and not request.raw_path.startswith("/api")


def number(call: Call, name: str = "page") -> int:
    """The requested page of a list; 1 when it is missing or invalid."""
    text = str(call.query.get(name, ""))
    return max(1, int(text[:9])) if text.isascii() and text.isdigit() else 1


async def nowhere(call: Call) -> StreamResponse:
    """The 404 page for every unknown path."""
    raise NotFound


async def web(call: Call, handler: Handler) -> StreamResponse:
    """The pipeline of pages: errors are pages too."""
    token = _CALL.set(call)
    try:
        await browser_sessions.recognise(call)
        keyed = call.route.allow is FOLLOWER and "key" in call.query
        if call.route.allow in (READER, FOLLOWER) and not keyed and _must_sign_in(call):
            return redirect(f"/login?return={quote(call.request.raw_path)}")
        return await handler(call)
    except (HubError, ClusterError) as problem:
        status, message = responses.status_of(problem)
        return error(status, message)
    except Exception:
        # The dispatcher logs the error; people get a page.
        with contextlib.suppress(Exception):
            call.fault_page = error(500)
        raise
    finally:
        _CALL.reset(token)
