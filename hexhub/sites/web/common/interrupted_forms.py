"""Retains a form while its user signs in, confirms the password or enrolls in 2FA.

Every page offers it again, only to the same account, until the user saves or discards it.
The values travel in an encrypted cookie, without the undeclared fields.
"""

from __future__ import annotations

import base64
import hashlib
import secrets
import zlib

import msgspec
from aiohttp.web import StreamResponse
from msgspec.structs import replace

from hexhub.errors import Malformed
from hexhub.formats.crypto import sealed
from hexhub.http import otp
from hexhub.http.call import Call
from hexhub.sites.web.common import browser_sessions, enrollment, forms

COOKIE = "hexhub-typed"
MAX_AGE_S = 3600
SIZE_MAX = 3500
"""Browsers limit a cookie to 4 KB."""
UNPACKED_MAX = 64 * 1024
PER_PAGE = ("once", "origin_page", "return", "shown", "target")


class Interrupted(msgspec.Struct, array_like=True):
    """A form that was not saved. Without `fields`, the user must fill it in again."""

    account: str
    label: str
    url: str
    subject: str
    fields: dict[str, str] | None
    secrets: dict[str, str]
    labels: dict[str, str] = {}

    @property
    def id(self) -> str:
        """Names the form in the link that discards it. Its `once` field makes that unguessable."""
        return hashlib.sha256(msgspec.json.encode(self)).hexdigest()[:16]


def account_tag(call: Call) -> str:
    """Identify the signed-in account in a form, which may outlive its session."""
    user = call.actor.user
    return call.hub.secret_hash(f"account {user.username} {user.created_at}")[:24] if user else ""


def is_from_earlier_session(call: Call) -> bool:
    """Whether one of this hub's pages sent the form, but the browser has signed in since.

    Another site can read neither the account's tag nor a token of the visitor cookie.
    """
    current = browser_sessions.csrf_token(call)
    if call.session is None or browser_sessions.matches(call, "csrf", current):
        return False
    if len(str(call.body.get("csrf"))) != len(current):
        return False
    if browser_sessions.matches(call, "account", account_tag(call)):
        return True
    was_anonymous = browser_sessions.has_token_of(call, browser_sessions.visitor_cookie(call.hub))
    return was_anonymous and not call.route.allow.credentials


def save(call: Call, response: StreamResponse) -> None:
    """Add the submitted form to the cookie, beside those of other tabs."""
    if _is_authenticating(call):
        return
    declared, fields = forms.of(call), forms.safe_fields(call)
    secret_labels = forms.entered_secrets(call)
    # Without a file or an undeclared field, the offer would be a different change.
    filled = {name for name, value in call.body.items() if value} - {"csrf", *secret_labels}
    form = Interrupted(
        account_tag(call) or fields.get("account", "")[:24],
        forms.fill(call, declared.button),
        browser_sessions.local_path(call.request.raw_path),
        " ".join(value for name, value in call.path.items() if not name.startswith("act"))[:200],
        fields if filled <= fields.keys() else None,
        secret_labels,
        {name: declared.label(name) or "" for name in fields},
    )
    _write(call, response, [*(each for each in _read(call) if each != form), form])


def forget(call: Call, response: StreamResponse, fields: dict[str, str]) -> None:
    """Withdraw the offer of the form that this request has submitted with these fields."""
    saved, url = _read(call), call.request.raw_path
    others = [each for each in saved if (each.url, _input(each.fields)) != (url, _input(fields))]
    if others != saved:
        _write(call, response, others)


def _input(fields: dict[str, str] | None) -> dict[str, str] | None:
    """The user may enter the same values on a new page, whose hidden fields differ."""
    return fields and {name: value for name, value in fields.items() if name not in PER_PAGE}


def _write(call: Call, response: StreamResponse, saved: list[Interrupted]) -> None:
    """If the cookie is too large, the earlier forms lose their values first."""
    if not saved:
        discard(call, response)
        return
    notices = [replace(each, fields=None, url="", labels={}) for each in saved[-10:]]
    for candidate in (saved, [*notices[:-1], saved[-1]], notices):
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
    own = (each for each in _read(call) if each.account == account_tag(call))
    return [each for each in own if each.id != call.query.get("discard")]


def prune(call: Call | None, response: StreamResponse) -> None:
    """Retain only the forms that this page offered with their values."""
    if call is not None and _is_due(call):
        remaining = [each for each in to_offer(call) if each.fields is not None]
        if not remaining or remaining != _read(call):
            _write(call, response, remaining)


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
