"""The page to return to after sign-in. Every return path is a path on this hub."""

from __future__ import annotations

from urllib.parse import quote, unquote_plus

from aiohttp.web import StreamResponse

from hexhub.http.call import Call
from hexhub.sites.web.common import browser_sessions, forms

HOME = "/dashboard"
SIGN_IN_PAGES = ("/login", "/signup", "/password")
SECRET_PARAMETERS = frozenset({"key", "token"})
"""The query parameters that carry the secret of a one-time link, feed or badge."""
ORIGIN_FIELD = "origin_page"
"""The form field with the URL of the form's page. The pages forbid the `Referer` header."""
COOKIE = "hexhub-return"
COOKIE_MAX_AGE_S = 3600


def requested(call: Call) -> str:
    """Return the request's `return` parameter if it is a local path, or else the dashboard."""
    return browser_sessions.local_path(call.parameter("return"), HOME)


def origin_page(call: Call) -> str:
    """Return the URL of the page that shows a form, or from which it was submitted."""
    if call.route.method == "GET":
        return call.request.raw_path
    return browser_sessions.local_path(call.body.get(ORIGIN_FIELD), "") or forms.page_of(call)


def with_return(page: str, back: str) -> str:
    """Return the URL of a sign-in page that leads to `back` afterward."""
    return page if back == HOME else f"{page}?return={quote(back)}"


def sign_in_url(call: Call | None) -> str:
    """Return the target of a page's sign-in links. It never repeats a secret of the page's URL."""
    if call is None:
        return "/login"
    path, _, query = call.request.raw_path.partition("?")
    if any(path == page or path.startswith(f"{page}/") for page in SIGN_IN_PAGES):
        return with_return("/login", requested(call))
    names = {unquote_plus(pair.partition("=")[0]) for pair in query.split("&")}
    # From the home page, new users continue to the setup page.
    if path == "/" or call.request.method == "POST" or names & SECRET_PARAMETERS:
        return "/login"
    return with_return("/login", browser_sessions.local_path(call.request.raw_path, HOME))


def remember(call: Call, response: StreamResponse) -> None:
    """Store the return path in the browser while the user waits for a password reset email.

    The emailed link cannot carry it: anyone can request that email, and would choose the page that
    its recipient opens with a fresh session.
    """
    if (back := requested(call)) != HOME:
        browser_sessions.set_cookie(call.hub, response, _cookie(call), back, COOKIE_MAX_AGE_S)


def remembered(call: Call) -> str:
    """Return the path that `remember` stored, or else the dashboard."""
    return browser_sessions.local_path(call.request.cookies.get(_cookie(call)), HOME)


def forget(call: Call, response: StreamResponse) -> None:
    """Delete the path that `remember` stored."""
    if _cookie(call) in call.request.cookies:
        browser_sessions.set_cookie(call.hub, response, _cookie(call), "", 0)


def _cookie(call: Call) -> str:
    return f"__Host-{COOKIE}" if call.hub.url.startswith("https://") else COOKIE
