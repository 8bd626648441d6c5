"""Restores form values after a validation error or a sign-in.

A form submitted after its session expired is saved in a short-lived cookie. Passwords and codes
are never saved.
"""

from __future__ import annotations

import base64
import json
import zlib

from aiohttp.web import StreamResponse

from hexhub.http.call import Call

COOKIE = "hexhub-typed"
MAX_AGE_S = 900
SIZE_MAX = 3500
"""Browsers limit a cookie to 4 KB."""
UNPACKED_MAX = 64 * 1024
SECRETS = frozenset({"csrf", "password", "current", "code", "ticket", "token"})


def cookie_name(call: Call) -> str:
    """Over HTTPS, the prefix keeps a sibling host from setting the cookie to prefill a form."""
    return f"__Host-{COOKIE}" if call.hub.url.startswith("https://") else COOKIE


def is_saved(call: Call | None) -> bool:
    """Whether the browser holds saved form values."""
    return call is not None and cookie_name(call) in call.request.cookies


def save(call: Call, response: StreamResponse) -> None:
    """Save the submitted values in a cookie, if they fit."""
    fields = {
        name: value
        for name, value in call.body.items()
        if isinstance(name, str) and isinstance(value, str) and name not in SECRETS
    }
    text = json.dumps([call.raw_path, fields]).encode()
    packed = base64.urlsafe_b64encode(zlib.compress(text)).decode()
    if len(packed) <= SIZE_MAX:
        response.set_cookie(
            cookie_name(call),
            packed,
            max_age=MAX_AGE_S,
            path="/",
            httponly=True,
            samesite="Lax",
            secure=call.hub.url.startswith("https://"),
        )


class FormValues(dict[str, str]):
    """Form values. A missing field reads as an empty string."""

    def __missing__(self, name: str) -> str:
        return ""


def values_for(call: Call | None, action: str) -> FormValues:
    """Return the submitted or saved values of the form that posts to `action`."""
    if call is None:
        return FormValues()
    if call.request.method == "POST":
        sent = call.body if call.raw_path == action else {}
        return FormValues({name: value for name, value in sent.items() if isinstance(value, str)})
    path, fields = _read_cookie(call)
    return FormValues(fields) if path == action else FormValues()


def clear_if_restored(call: Call | None, response: StreamResponse, text: str) -> None:
    """Delete the cookie once a rendered page contains its form."""
    if call is not None and is_saved(call) and call.request.method == "GET":
        path, _ = _read_cookie(call)
        if not path or f'action="{path}"' in text:
            response.del_cookie(
                cookie_name(call), path="/", secure=call.hub.url.startswith("https://")
            )


def _read_cookie(call: Call) -> tuple[str, dict[str, str]]:
    """Decode the form's path and fields from the cookie, which is untrusted input."""
    try:
        cookie = call.request.cookies.get(cookie_name(call), "")
        packed = base64.urlsafe_b64decode(cookie[: SIZE_MAX + 1])
        path, fields = json.loads(zlib.decompressobj().decompress(packed, UNPACKED_MAX))
        if isinstance(path, str) and all(isinstance(each, str) for each in fields.values()):
            return path, fields
    except (ValueError, TypeError, AttributeError, RecursionError, zlib.error):
        pass
    return "", {}
