"""Retains a form while its user signs in, confirms the password or enrolls in 2FA.

The next page offers it again, only to the same account, and nothing is saved until the user selects
its button. The values travel in an encrypted cookie, without passwords, codes and keys.
"""

from __future__ import annotations

import base64
import re
import secrets
import zlib

import msgspec
from aiohttp.web import StreamResponse

from hexhub.errors import Malformed
from hexhub.formats.crypto import sealed
from hexhub.http import otp
from hexhub.http.call import Call
from hexhub.sites.web.common import browser_sessions, enrollment, form_actions

COOKIE = "hexhub-typed"
MAX_AGE_S = 3600
SIZE_MAX = 3500
"""Browsers limit a cookie to 4 KB."""
UNPACKED_MAX = 64 * 1024
SECRETS = {
    "current": "Current password",
    "password": "Password",
    "code": "Authentication code",
    "token": "License or API key",
}
"""The labels of the fields that the user must enter again."""
INTERNAL = re.compile(r"once|account|origin_page|return|shown|confirm_\w+|act|old|edit|back")
"""The fields that mean nothing to the user."""


class Interrupted(msgspec.Struct, array_like=True):
    """A form that was not saved. Without `fields`, the user must fill it in again."""

    account: str
    label: str
    url: str
    subject: str
    fields: dict[str, str] | None
    secrets: dict[str, str]

    def details(self) -> dict[str, str]:
        """Return the values to show."""
        fields = (self.fields or {}).items()
        return {name: value for name, value in fields if value and not INTERNAL.fullmatch(name)}


def account_tag(call: Call) -> str:
    """Identify the signed-in account in a form, which may outlive its session."""
    user = call.actor.user
    return call.hub.secret_hash(f"account {user.username} {user.created_at}")[:24] if user else ""


def save(call: Call, response: StreamResponse) -> None:
    """Add the submitted form to the cookie, beside those of other tabs."""
    if _is_authenticating(call):
        return
    fields = {
        str(name): value
        for name, value in call.body.items()
        if isinstance(value, str) and name != "csrf" and name not in SECRETS
    }
    # A consent must be given on the page that describes it, and a file cannot be retained.
    is_whole = not call.route.pattern.startswith(("/oauth/", "/invitation")) and not any(
        isinstance(value, bytes) for value in call.body.values()
    )
    form = Interrupted(
        account_tag(call) or fields.get("account", "")[:24],
        form_actions.label(call),
        browser_sessions.local_path(call.request.raw_path),
        " ".join(value for name, value in call.path.items() if not name.startswith("act"))[:200],
        fields if is_whole else None,
        {name: label for name, label in SECRETS.items() if call.body.get(name)},
    )
    forms = [*(each for each in _read(call) if each != form), form]
    notices = [msgspec.structs.replace(each, fields=None, url="") for each in forms[-10:]]
    for candidate in (forms, [*notices[:-1], form], notices):
        text = msgspec.json.encode(candidate)
        nonce = secrets.token_bytes(sealed.NONCE_SIZE)
        wrapped = sealed.wrap(call.hub.keys.sealing_key, COOKIE, zlib.compress(text), nonce)
        packed = base64.urlsafe_b64encode(wrapped).decode()
        if len(packed) <= SIZE_MAX and len(text) <= UNPACKED_MAX:
            browser_sessions.set_cookie(call.hub, response, _cookie(call), packed, MAX_AGE_S)
            return


def is_saved(call: Call | None) -> bool:
    """Whether the browser holds an interrupted form."""
    return call is not None and _cookie(call) in call.request.cookies


def to_offer(call: Call | None) -> list[Interrupted]:
    """Return the forms that this page must offer again."""
    if call is None or not _is_due(call):
        return []
    return [each for each in _read(call) if each.account == account_tag(call)]


def clear_if_offered(call: Call | None, response: StreamResponse) -> None:
    """Delete the cookie once a page has offered its forms, or another account has signed in."""
    if call is not None and _is_due(call):
        discard(call, response)


def discard(call: Call, response: StreamResponse) -> None:
    """Delete the cookie."""
    if is_saved(call):
        browser_sessions.set_cookie(call.hub, response, _cookie(call), "", 0)


def _is_due(call: Call) -> bool:
    return (
        is_saved(call)
        and call.session is not None
        and call.request.method == "GET"
        and call.request.headers.get("Sec-Fetch-Dest", "document") == "document"
        and not _is_authenticating(call)
    )


def _is_authenticating(call: Call) -> bool:
    pattern = call.route.pattern
    return pattern.startswith(("/login", "/password/")) or (
        pattern.startswith(enrollment.PAGE) and otp.must_enroll(call)
    )


def _cookie(call: Call) -> str:
    """Over HTTPS, the prefix keeps a sibling host from setting the cookie."""
    return f"__Host-{COOKIE}" if call.hub.url.startswith("https://") else COOKIE


def _read(call: Call) -> list[Interrupted]:
    try:
        wrapped = base64.urlsafe_b64decode(call.request.cookies.get(_cookie(call), ""))
        text = zlib.decompress(sealed.unwrap(call.hub.keys.sealing_key, COOKIE, wrapped))
        return msgspec.json.decode(text, type=list[Interrupted])
    except (ValueError, Malformed, msgspec.DecodeError):
        return []
