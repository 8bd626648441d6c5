"""Page rendering, security headers, error pages and the web request pipeline."""

from __future__ import annotations

import asyncio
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
from hexhub.derived import time_slices
from hexhub.domain.catalog import owners
from hexhub.domain.operations import announcements
from hexhub.errors import HubError
from hexhub.formats.text.control_characters import for_markup
from hexhub.http import disk_failures, responses, stale_permissions, stale_routes
from hexhub.http.call import Call
from hexhub.http.link_previews import is_preview_bot
from hexhub.http.routes import Access, Handler
from hexhub.hub import Branding, Hub
from hexhub.sites.shared.urls import docs_urls
from hexhub.sites.web.common import (
    audit_values,
    browser_sessions,
    enrollment,
    flash,
    form_errors,
    formatting,
    forms,
    interrupted_forms,
    package_filters,
    return_paths,
    setup_snippets,
    static_files,
    targets,
    user_links,
)
from hexhub.sites.web.common.template_whitespace import CollapseWhitespace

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
    403: "Permission denied",
    404: "Page not found",
    429: "Too many requests",
    500: "Internal error",
    503: "Temporarily unavailable",
}
GENERIC_MESSAGES = frozenset({"Page not found", "Bad request", "Too many requests"})
"""Messages that add nothing to the title."""
HINTS = {
    400: "Check the URL, or start again from the package list.",
    401: "Sign in and try again.",
    403: "Ask an owner or an administrator for access.",
    404: "The page may have moved, or it is private and you are not signed in.",
    409: "Another user may have made a conflicting change. Reload the page.",
    422: "Go back, check your input and try again.",
    429: "Wait up to 15 minutes, then try again.",
    500: "The error has been logged. Try again, or contact an administrator.",
    502: "The upstream returned an invalid response. Try again later.",
    503: "Nothing was changed. Try again in a few seconds.",
}

NOT_FOUND_WHILE_SIGNED_IN = "The page may have moved, or your account has no access to it."

_CALL: ContextVar[Call | None] = ContextVar("call", default=None)
_compiled_folders: set[str] = set()


@cache
def templates() -> Environment:
    """Return the Jinja environment with its filters and globals."""

    environment = Environment(
        loader=PackageLoader("hexhub.sites.web"),
        autoescape=True,
        finalize=_sanitize,
        undefined=StrictUndefined,
        extensions=[CollapseWhitespace],
    )
    for each in (formatting, package_filters, form_errors, audit_values):
        environment.filters.update(each.FILTERS)
    environment.globals.update(
        asset=static_files.url_for,
        form_identity=_form_identity,
        target=lambda *rows, **values: targets.encode(_CALL.get(), *rows, **values),
        typed=lambda *args: forms.values_for(_CALL.get(), *args),
        owner_removal_problem=owners.removal_problem,
        secret_visibility="Only this page shows this, and you can reload it for up to an hour.",
        snippet=setup_snippets.snippet,
        version=__version__,
        with_return=return_paths.with_return,
    )
    return environment


def _form_identity() -> dict[str, str]:
    """Return the hidden fields by which the pipeline recognizes a repeated or interrupted form."""
    fields = {"once": secrets.token_urlsafe(16)}
    if (call := _CALL.get()) is not None and call.session is not None:
        fields["account"] = interrupted_forms.account_tag(call)
        fields[return_paths.ORIGIN_FIELD] = return_paths.origin_page(call)
    return fields


async def _compile_templates(handler: Handler) -> None:
    """Compile the templates of a handler's package in a thread. One page's take over 100 ms."""
    package = handler.__module__.removeprefix("hexhub.sites.web.").partition(".")[0]
    for folder in {"common", package} - _compiled_folders:
        await asyncio.to_thread(_compile_folder, folder)
        _compiled_folders.add(folder)


def _compile_folder(folder: str) -> None:
    for name in templates().list_templates(filter_func=lambda name: name.startswith(f"{folder}/")):
        templates().get_template(name)


def _sanitize(value: object) -> object:
    """Sanitize control characters in a template value. Markup has already been sanitized."""
    return for_markup(value) if isinstance(value, str) and not isinstance(value, Markup) else value


def wants_page(request: BaseRequest) -> bool:
    """Whether the client is a browser or link preview bot rather than a package manager."""
    if "text/html" in request.headers.get("Accept", "").lower():
        return True
    return is_preview_bot(request.headers.get("User-Agent", "").encode("utf-8", "replace"))


def page(template: str, *, status: int = 200, forms_to: str = "", **values: object) -> Response:
    """Render a template. `forms_to` is an additional origin to allow in the CSP `form-action`."""
    nonce = secrets.token_urlsafe(16)
    text = templates().get_template(template).render(_context(nonce, values))
    return _html_response(text, nonce, status, forms_to)


async def long_page(template: str, *, status: int = 200, **values: object) -> Response:
    """Render a potentially large template, yielding to the event loop as it goes."""
    nonce = secrets.token_urlsafe(16)
    parts = templates().get_template(template).generate(_context(nonce, values))
    return _html_response("".join(await time_slices.gather(parts)), nonce, status)


def _context(nonce: str, values: Mapping[str, object]) -> dict[str, object]:
    """Merge the page's values into the context shared by all templates."""
    call = _CALL.get()
    return {
        "nonce": nonce,
        "theme": theme(call.request) if call else "system",
        "here": call.raw_path if call else "/",
        "location": call.request.raw_path if call else "/",
        "sign_in_url": return_paths.sign_in_url(call),
        "site": call.hub.branding if call else Branding(),
        "purpose": site_description(call),
        "upstream_name": upstream_name(call.hub) if call else "",
        "actor": call.actor if call else None,
        "csrf": browser_sessions.csrf_token(call) if call else "",
        "hub": call.hub if call else None,
        "notice": _notice(call) if call else None,
        "flash": flash.read(call) or flash.for_result_page(call),
        "now": call.now if call else None,
        "query": str(call.query.get("search", "")) if call else "",
        "form_saved": interrupted_forms.is_saved(call),
        "interrupted": interrupted_forms.to_offer(call),
        "is_submitted": call is not None and call.request.method == "POST",
        "user_link": partial(user_links.user_link, call) if call else str,
        **values,
    }


def _html_response(text: str, nonce: str, status: int, forms_to: str = "") -> Response:
    call = _CALL.get()
    if call and call.hub.docs_host:
        # Browsers apply `form-action` to redirects, and a sign-in can return to the documentation.
        forms_to = f"{forms_to} {docs_urls.origin(call)}".strip()
    headers = HEADERS | {"Content-Security-Policy": POLICY.format(nonce=nonce, forms_to=forms_to)}
    body = text.encode()
    if call and "gzip" in call.request.headers.get("Accept-Encoding", "") and len(body) > 1000:
        body = gzip.compress(body, 3, mtime=0)
        headers["Content-Encoding"] = "gzip"
    response = Response(
        status=status, body=body, headers=headers | {"Content-Type": "text/html; charset=utf-8"}
    )
    interrupted_forms.prune(call, response)
    if flash.read(call):
        response.del_cookie(flash.COOKIE, path="/")
    return response


def upstream_name(hub: Hub) -> str:
    """Return the upstream's display name: hex.pm or its host. Empty without an upstream."""
    if hub.mirror is None:
        return ""
    host = urlsplit(hub.mirror.upstream.settings.urls["repo"]).hostname or ""
    return "hex.pm" if host == "repo.hex.pm" else host


def site_description(call: Call | None) -> str:
    """Return a one-sentence description of the hub."""
    what = "Your team's packages and documentation"
    if call is not None and call.hub.mirror is not None:
        what += f", and every package from {upstream_name(call.hub)}"
    return f"{what}, for mix, rebar3 and Gleam."


def _notice(call: Call) -> str | None:
    """Return the banner text: any degraded state of this node, then the operator's announcement."""
    parts = [
        stale_permissions.warning_from_cookie(call),
        stale_permissions.READ_ONLY_NOTICE if call.hub.node.cut_off else None,
    ]
    with contextlib.suppress(ClusterError), call.hub.store.view() as view:
        found = announcements.current(view)
        parts.append(found.text if found else None)
    return " ".join(part for part in parts if part) or None


def theme(request: BaseRequest) -> str:
    """Return the color theme from the theme cookie."""
    chosen = request.cookies.get("theme", "")
    return chosen if chosen in THEMES else "system"


def error(status: int, message: str | None = None) -> Response:
    """Render an error page with a suggested next step."""
    title = TITLES.get(status) or HTTPStatus(status).phrase
    is_specific = (
        bool(message) and message not in GENERIC_MESSAGES and message != HTTPStatus(status).phrase
    )
    call = _CALL.get()
    signed_in = call is not None and call.session is not None
    return page(
        "common/error.html",
        status=status,
        code=status,
        title=title,
        message=message if is_specific else None,
        hint=NOT_FOUND_WHILE_SIGNED_IN if status == 404 and signed_in else HINTS.get(status, ""),
        offer_sign_in=status in (401, 404) and not signed_in,
    )


def redirect(address: str, *, status: int = 303, message: str | None = None) -> Response:
    """Return a redirect. `message` replaces the form's default confirmation."""
    response = Response(status=status, headers={"Location": address, "Cache-Control": "no-store"})
    if message is not None and (call := _CALL.get()) is not None:
        flash.attach(call, response, message)
    return response


def _must_sign_in(call: Call) -> bool:
    return not call.hub.anonymous.reads_mirror and call.actor.anonymous


def wants_page_anywhere(request: BaseRequest) -> bool:
    """Whether an unknown path gets an HTML 404 page: for browsers, outside the API."""
    return wants_page(request) and not request.raw_path.startswith("/api")


def page_number(call: Call, name: str = "page") -> int:
    """Return the requested page number, or 1 if it is missing or invalid."""
    text = str(call.query.get(name, ""))
    return max(1, int(text[:9])) if text.isascii() and text.isdigit() else 1


async def web(call: Call, handler: Handler) -> StreamResponse:
    """Authenticate the session, enforce required 2FA, run a handler and render errors as HTML."""
    await _compile_templates(call.route.handler)
    response = await _handle(call, handler)
    if call.session is not None:
        # A sibling host's images and scripts are requested with the cookie too. Whether they load
        # would reveal private names.
        response.headers.setdefault("Cross-Origin-Resource-Policy", "same-origin")
    return response


async def _handle(call: Call, handler: Handler) -> StreamResponse:
    token = _CALL.set(call)
    try:
        await browser_sessions.authenticate_session(call)
        keyed = call.route.allow is FOLLOWER and "key" in call.query
        if call.route.allow in (READER, FOLLOWER) and not keyed and _must_sign_in(call):
            return redirect(f"/login?return={quote(call.request.raw_path)}")
        if enrollment.blocks(call):
            if not interrupted_forms.is_from_earlier_session(call):
                browser_sessions.check_csrf(call)  # or another site could prefill the form
            response = redirect(enrollment.start_url(return_paths.origin_page(call)))
            interrupted_forms.save(call, response)
            return response
        return await handler(call)
    except (HubError, ClusterError) as problem:
        status, message = responses.describe(call, problem)
        if isinstance(problem, ClusterError) and call.route.pattern in stale_routes.NODE_STATE:
            # The session cannot be verified, so this has only what `/api/cluster/status` shows anyone.
            advice = "For the details, run “hexhub status” on a node."
            message = f"{call.hub.findings.service().describe()} {advice}"
        return error(status, message)
    except Exception as fault:
        status, message = responses.status_of(disk_failures.translate(call.request.method, fault))
        # The dispatcher logs the exception and sends this page.
        with contextlib.suppress(Exception):
            call.fault_page = error(500) if status == 500 else error(status, message)
        raise
    finally:
        _CALL.reset(token)
