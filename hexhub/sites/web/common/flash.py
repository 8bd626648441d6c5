"""Confirms a successful form submission on the page that it redirects to.

The message travels in a short-lived cookie, so any node can display it. Its signature covers the
session and the target path, so neither a link nor another tab can show a false confirmation.
"""

from __future__ import annotations

import hmac
from collections.abc import Sequence
from urllib.parse import quote, unquote

from aiohttp.web import StreamResponse

from hexhub.http.call import Call
from hexhub.sites.shared.configuration import managed_warnings

COOKIE = "hexhub-flash"
MAX_AGE_S = 60
ENCODED_SIZE_MAX = 3500
"""Browsers discard a cookie above 4 KB."""
DEFAULT = "Saved."

INTERMEDIATE_STEPS = (
    "/login",
    "/oauth/",
    "/dashboard/security/begin",
    "/dashboard/security/confirm",
)
"""Prefixes of routes whose redirect continues a flow instead of completing a change."""

MESSAGES = {
    "/admin/keys/revoke": "API key revoked.",
    "/admin/mails/again": "Email queued for delivery.",
    "/admin/organizations": "Organization created.",
    "/admin/rules/remove": "Rule removed.",
    "/admin/kept/{name}/forget": "Removed from the cache.",
    "/admin/packages/{repository}/{name}/remove": "Removed from the repository.",
    "/dashboard/keys/revoke": "API key revoked.",
    "/dashboard/keys/revoke-all": "API keys revoked.",
    "/dashboard/keys/tokens/{token}/revoke": "Access token revoked.",
    "/dashboard/password": "Password changed. All other sessions were revoked.",
    "/dashboard/security/off": "Two-factor authentication is disabled.",
    "/dashboard/sessions/revoke": "Other sessions revoked.",
    "/dashboard/sessions/{session}/revoke": "Session revoked.",
    "/manage/{repository}/{name}/disown": "Owner removed.",
    "/manage/{repository}/{name}/publisher": "Trusted publisher added.",
    "/manage/{repository}/{name}/restore": "Release restored.",
    "/manage/{repository}/{name}/retire": "Release retired.",
    "/manage/{repository}/{name}/unpublisher": "Trusted publisher removed.",
    "/orgs": "Organization created.",
    "/orgs/{name}/invitations": "Invitation revoked.",
    "/orgs/{name}/keys/revoke": "API key revoked.",
    "/orgs/{name}/members": "Member added.",
    "/orgs/{name}/policies/delete": "Policy deleted.",
    "/orgs/{name}/publishing/restore": "Release restored.",
}
"""Messages by route. A handler with several outcomes passes its own to `pages.redirect`."""


def attach_default(call: Call, response: StreamResponse) -> None:
    """Attach the default success message to a form's redirect, unless the handler set one."""
    pattern = call.route.pattern
    completed = response.status == 303 and not pattern.startswith(INTERMEDIATE_STEPS)
    if completed and COOKIE not in response.cookies:
        attach(call, response, None)


def attach(
    call: Call, response: StreamResponse, message: str | None, warnings: Sequence[str] = ()
) -> None:
    """Show `message` once on the target of a redirect. None selects the route's default.

    An empty message shows nothing. The layout shows each further line as a warning.
    """
    if message is None:
        message = MESSAGES.get(call.route.pattern, DEFAULT)
    text = quote("\n".join((message, *warnings, *_managed_warnings(call))), safe="")[
        :ENCODED_SIZE_MAX
    ]
    response.set_cookie(
        COOKIE,
        f"{text}:{_signature(call, response.headers['Location'], text)}",
        max_age=MAX_AGE_S,
        path="/",
        httponly=True,
        samesite="Lax",
        secure=call.hub.url.startswith("https://"),
    )


def for_result_page(call: Call | None) -> str:
    """Return the warnings of a form that responds with a page instead of a redirect."""
    warnings = _managed_warnings(call) if call else []
    return "\n".join((DEFAULT, *warnings)) if warnings else ""


def _managed_warnings(call: Call) -> list[str]:
    is_form = call.session is not None and call.request.method == "POST"
    warning = managed_warnings.find_warning(call, call.origin) if is_form else None
    return [f"{warning}."] if warning else []


def read(call: Call | None) -> str:
    """Return this page's flash message from the signed cookie, or an empty string."""
    if call is None or call.request.method != "GET":
        return ""
    cookie = call.request.cookies.get(COOKIE, "")
    if not cookie or not cookie.isascii():
        return ""
    text, _, signature = cookie.partition(":")
    valid = hmac.compare_digest(signature, _signature(call, call.request.raw_path, text))
    return unquote(text) if valid else ""


def _signature(call: Call, url: str, text: str) -> str:
    path = unquote(url.partition("?")[0])
    return call.hub.secret_hash(f"flash {call.visitor} {text} {path!a}")
