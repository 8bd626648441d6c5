"""Confirms a successful form submission on the page that it redirects to.

The message travels in a short-lived cookie, so any node can display it. Its signature covers the
session and the target path, so neither a link nor another tab can show a false confirmation.
"""

from __future__ import annotations

import hmac
from collections.abc import Sequence
from urllib.parse import quote, unquote

from aiohttp.web import StreamResponse

from hexhub.domain.core import change_notices
from hexhub.domain.core.change_notices import ChangeNotice
from hexhub.http.call import Call
from hexhub.sites.shared.accounts import request_notices
from hexhub.sites.web.common import forms

COOKIE = "hexhub-flash"
MAX_AGE_S = 60
ENCODED_SIZE_MAX = 3500
"""Browsers discard a cookie above 4 KB."""
NOTE = "note: "
"""Starts a line that is not a warning."""
OMISSION_SIZE = 300
"""Reserved for the line that counts the notices that do not fit."""


def attach_default(call: Call, response: StreamResponse) -> None:
    """Attach the form's confirmation to its redirect, unless the handler set one."""
    is_missing = response.status == 303 and COOKIE not in response.cookies
    if is_missing and (message := forms.of(call).confirmation):
        attach(call, response, forms.fill(call, message))


def attach(call: Call, response: StreamResponse, message: str) -> None:
    """Show `message` once on the target of a redirect.

    An empty message shows nothing. The layout shows each further line as a warning or a note.
    """
    text = quote(message, safe="")[:ENCODED_SIZE_MAX]
    response.set_cookie(
        COOKIE,
        f"{text}:{_signature(call, response.headers['Location'], text)}",
        max_age=MAX_AGE_S,
        path="/",
        httponly=True,
        samesite="Lax",
        secure=call.hub.url.startswith("https://"),
    )


def attach_notices(call: Call, response: StreamResponse, notices: Sequence[ChangeNotice]) -> None:
    """Add the notices of a form to the message of its redirect."""
    if not notices:
        return
    cookie = response.cookies.get(COOKIE)
    encoded = cookie.value.partition(":")[0] if cookie else ""
    room = ENCODED_SIZE_MAX - OMISSION_SIZE - len(encoded)
    shown = change_notices.limit(notices, room, lambda text: len(quote(f"\n{NOTE}{text}", safe="")))
    attach(call, response, "\n".join((unquote(encoded), *map(_line, shown))))


def for_result_page(call: Call | None) -> str:
    """Return the notices of a form that responds with a page, which states the outcome itself."""
    if call is None or call.request.method != "POST":
        return ""
    return "".join(f"\n{_line(each)}" for each in request_notices.take_now(call))


def _line(notice: ChangeNotice) -> str:
    return NOTE + notice.message if notice.level == "note" else notice.message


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
