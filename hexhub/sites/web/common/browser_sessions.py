"""Session cookies and CSRF tokens.

A CSRF token is a keyed hash of the browser's cookie. Another site can make the browser send that
cookie but cannot read it, so it cannot obtain the token. Session cookies are random, and stored as
keyed hashes.
"""

from __future__ import annotations

import hmac
import secrets

from aiohttp.web import StreamResponse
from msgspec.structs import replace

from cluster import NoLeader
from hexhub.domain.accounts import sessions
from hexhub.domain.auth import principals
from hexhub.domain.core.actors import Actor
from hexhub.errors import Forbidden, SsoRequired
from hexhub.http import auth
from hexhub.http.call import Call
from hexhub.http.routes import Access
from hexhub.hub import Hub
from hexhub.schema import Account, Session

ANYONE = Access("anyone")
FILES = frozenset({"/assets/{file}", "/favicon.ico"})
LINKING_ROUTES = ("/login", "/logout", "/password/new")
"""The prefixes of the routes that accept a blocked account's session. Elsewhere it is anonymous."""
SECRET_LENGTH_MAX = 128
RETURN_LENGTH_MAX = 2048
CSRF_FAILED = (
    "This form has expired or came from another site. Go back, reload the page and try again."
)


def session_cookie(hub: Hub) -> str:
    """Return the session cookie's name. Over HTTPS, its prefix binds it to this host and TLS."""
    return "__Host-hexhub" if _secure(hub) else "hexhub"


def visitor_cookie(hub: Hub) -> str:
    """Return the name of the cookie that binds CSRF tokens to an anonymous browser."""
    return "__Host-hexhub-visitor" if _secure(hub) else "hexhub-visitor"


def _secure(hub: Hub) -> bool:
    return hub.url.startswith("https://")


def _secret(call: Call, cookie: str) -> str | None:
    value = call.request.cookies.get(cookie, "")
    return value if 20 <= len(value) <= SECRET_LENGTH_MAX and value.isascii() else None


async def authenticate_session(call: Call) -> None:
    """Authenticate the request by its session cookie, setting `call.session` and `call.actor`."""
    secret = _secret(call, session_cookie(call.hub))
    call.visitor = _secret(call, visitor_cookie(call.hub))
    if secret is None or _skips_session_lookup(call):
        return
    await auth.sync_permissions(call)
    with call.hub.store.view() as view:
        found = sessions.by_cookie(view, call.hub.secret_hash(secret), call.now)
        if found is None:
            if call.unconfirmed:
                raise NoLeader("this node cannot verify the session")
            return
        (session, user), call.visitor = found, secret
        try:
            call.actor = principals.of_user(view, user, call.now)
        except SsoRequired:
            call.is_link_only = True
            if not call.route.pattern.startswith(LINKING_ROUTES):
                return
            # An administrator's test sign-in would show the administration page.
            call.actor = Actor(user=replace(user, admin=False))
    call.session = session
    call.hub.counters.session_use(call.session.id, call.now, call.ip, call.user_agent)


def _skips_session_lookup(call: Call) -> bool:
    """Whether to skip the session lookup: for static files, and public pages without a lease."""
    route = call.route
    if route.method != "GET" or route.allow != ANYONE:
        return False
    return route.pattern in FILES or not call.hub.node.lease_valid()


def new_session(call: Call, username: str) -> tuple[Session, str]:
    """Return a new, unsaved session and its cookie secret."""
    owner, secret = Account.format_user(username), call.hub.new_token()
    row = sessions.new_browser_session(
        owner, call.hub.secret_hash(secret), call.ip, call.user_agent, call.now
    )
    return row, secret


def set_session_cookie(call: Call, response: StreamResponse, secret: str) -> None:
    """Set the session cookie."""
    set_cookie(
        call.hub, response, session_cookie(call.hub), secret, sessions.LIFETIME.total_seconds()
    )


def clear_session_cookie(call: Call, response: StreamResponse) -> None:
    """Delete the session cookie."""
    set_cookie(call.hub, response, session_cookie(call.hub), "", 0)


def set_cookie(hub: Hub, response: StreamResponse, name: str, value: str, seconds: float) -> None:
    """Set a cookie that scripts cannot read. Zero seconds deletes it."""
    response.set_cookie(
        name,
        value,
        max_age=int(seconds),
        path="/",
        httponly=True,
        samesite="Lax",
        secure=_secure(hub),
    )


def ensure_visitor_cookie(call: Call) -> None:
    """Give an anonymous browser a cookie to bind CSRF tokens to."""
    if call.visitor is not None:
        return
    call.visitor = secrets.token_urlsafe(24)
    secure = "; Secure" if _secure(call.hub) else ""
    call.headers["Set-Cookie"] = (
        f"{visitor_cookie(call.hub)}={call.visitor}; Path=/; HttpOnly; SameSite=Lax{secure}"
    )


def csrf_token(call: Call) -> str:
    """Return the CSRF token, or an empty string if the browser has no cookie to bind it to."""
    return call.hub.secret_hash(f"form {call.visitor}") if call.visitor else ""


def form_session_expired(call: Call) -> bool:
    """Whether the form came from one of this hub's pages, but its session has since ended.

    The CSRF token still matches if the browser sends the old cookie. Otherwise, the origin is
    taken from `Sec-Fetch-Site`, which pages cannot forge.
    """
    if call.session is not None or not call.route.allow.credentials:
        return False
    return has_token_of(call, session_cookie(call.hub)) or is_same_origin(call)


def has_token_of(call: Call, cookie: str) -> bool:
    """Whether the form's CSRF token belongs to this cookie of the browser."""
    secret = _secret(call, cookie)
    return secret is not None and matches(call, "csrf", call.hub.secret_hash(f"form {secret}"))


def is_same_origin(call: Call) -> bool:
    """Browsers send this header only over HTTPS, and to localhost."""
    return call.request.headers.get("Sec-Fetch-Site") == "same-origin"


def matches(call: Call, field: str, wanted: str) -> bool:
    """Compare a form's field in constant time. An empty value never matches."""
    given = call.body.get(field)
    if not wanted or not isinstance(given, str):
        return False
    return hmac.compare_digest(given.encode("utf-8", "replace"), wanted.encode())


def check_csrf(call: Call) -> None:
    """Raise Forbidden unless the CSRF token is valid for this browser."""
    if not matches(call, "csrf", csrf_token(call)):
        raise Forbidden(CSRF_FAILED)


def local_path(address: object, otherwise: str = "/dashboard") -> str:
    """Return `address` if it is a local path, or else `otherwise`. Prevents open redirects.

    Browsers treat `//h` and `/\\h` as hosts.
    """
    if not isinstance(address, str) or len(address) > RETURN_LENGTH_MAX:
        return otherwise
    if not address.startswith("/") or address.startswith(("//", "/\\")):
        return otherwise
    printable = address.isascii() and address.isprintable() and "\\" not in address
    return address if printable else otherwise
