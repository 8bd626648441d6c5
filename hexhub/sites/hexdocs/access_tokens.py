"""Authorizes access to private documentation with tokens in URLs.

A sandboxed page has an opaque origin, so the browser sends no cookie for its assets, and a separate
host never receives the hub's cookie. Private documentation URLs therefore contain a short-lived
token (`…/~TOKEN/…`) that is bound to one session and one package version.

The token is a keyed hash of target, session and time. The session and membership are checked on
every request.
"""

from __future__ import annotations

import base64
import hmac
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import TypeAlias

from hexhub.derived import invalidation
from hexhub.domain.accounts import permissions, sessions, sso_confirmation, users, viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.auth import principals
from hexhub.domain.core.actors import NOBODY, Actor
from hexhub.errors import NotFound, SsoRequired, Unauthenticated
from hexhub.http import auth
from hexhub.http.call import Call
from hexhub.http.response_cache.terms import CacheTerms
from hexhub.schema import PUBLIC, Account, Membership, Session
from hexhub.sites.shared.urls.docs_urls import TOKEN_MARK, DocsTarget

SessionLoader: TypeAlias = Callable[[Call], Awaitable[None]]
"""Finds the session of a browser and sets the actor of the call."""

LIFETIME = timedelta(minutes=15)
STEP_S = 300
"""Tokens issued within this many seconds are identical, so that browser caching works."""


def is_open(call: Call, repository: str) -> bool:
    """Whether the repository's documentation allows anonymous access."""
    return call.hub.anonymous.reads(repository)


def may_read(call: Call, actor: Actor, place: DocsTarget) -> bool:
    """Whether the actor may read the docs. A credential needs `repository` or `docs` permission."""
    repository = place.repository
    with call.hub.store.view() as view:
        if not viewers.may_see(view, Viewer(actor, call.hub.anonymous), repository, place.name):
            return False
    if repository == PUBLIC:
        return is_open(call, repository) or permissions.may_fetch_public(actor)
    if permissions.allows(actor, "fetch", f"{repository}/{place.name}"):
        return True
    return any(permissions.allows(actor, domain, repository) for domain in ("docs", "repository"))


async def header_actor(call: Call) -> Actor:
    """The actor of an `Authorization` header; anonymous without a valid one."""
    if auth.header(call) is None:
        return NOBODY
    await auth.sync_permissions(call)
    try:
        return await auth.repository_actor(call)
    except Unauthenticated:
        return NOBODY


def issue_token(call: Call, place: DocsTarget, session: Session) -> str:
    """Issue a URL token. It expires within minutes, or with the session."""
    now = int(call.now.timestamp())
    until = (now + int(LIFETIME.total_seconds())) // STEP_S * STEP_S + STEP_S
    return _encode_token(call, place, session, until)


def derive_token(call: Call, place: DocsTarget, text: str, version: str) -> str:
    """Derive a token for another version, with the same session and expiry; "" if invalid."""
    session = _session(call, place, text)
    if session is None:
        return ""
    until = int(text.removeprefix(TOKEN_MARK).partition(".")[0], 16)
    return _encode_token(call, DocsTarget(place.repository, place.name, version), session, until)


def _encode_token(call: Call, place: DocsTarget, session: Session, until: int) -> str:
    username = Account(session.owner).name
    name = base64.urlsafe_b64encode(username.encode()).decode().rstrip("=")
    return f"{TOKEN_MARK}{until:x}.{name}.{_mac(call, place, session, until)}"


def token_actor(call: Call, place: DocsTarget, text: str) -> Actor:
    """Return a token's user, or NOBODY if it is expired, revoked or for other documentation."""
    session = _session(call, place, text)
    if session is None:
        return NOBODY
    with call.hub.store.view() as view:
        try:
            user = users.find(view, Account(session.owner).name)
            return NOBODY if user.disabled else principals.of_user(view, user, call.now)
        except (NotFound, SsoRequired):
            return NOBODY


def cache_terms(call: Call, place: DocsTarget, text: str) -> CacheTerms | None:
    """Return the response cache's expiry and invalidation stamp for a URL with this token.

    They hold while the token grants access. Returns None for an invalid token.
    """
    session = _session(call, place, text)
    if session is None:
        return None
    username = Account(session.owner).name
    expiry = int(text.removeprefix(TOKEN_MARK).partition(".")[0][:12], 16)
    with call.hub.store.view() as view:
        end = min(filter(None, (session.expires_at, sso_confirmation.deadline(view, username))))
    return CacheTerms(
        stamp=call.hub.topics.stamp(
            (place.repository, place.name),
            invalidation.row_slot(Session, session.id),
            invalidation.row_slot(Membership, place.repository, username),
        ),
        until=min(expiry, end.timestamp(), call.now.timestamp() + auth.GRANT_TTL_S),
        actor=username,
    )


def _session(call: Call, place: DocsTarget, text: str) -> Session | None:
    """Return the active session that a token was issued for.

    Page scripts can read the URL, so the token omits the session ID. A user has few sessions, and
    each is tried.
    """
    until, _, rest = text.removeprefix(TOKEN_MARK).partition(".")
    name, _, mac = rest.partition(".")
    try:
        expiry = int(until[:12], 16)
        username = base64.urlsafe_b64decode(name + "=" * (-len(name) % 4)).decode()
    except ValueError:
        return None
    if expiry <= call.now.timestamp():
        return None
    with call.hub.store.view() as view:
        known = sessions.live(view, Account.format_user(username), call.now)
    given = mac.encode("utf-8", "replace")
    for session in known:
        if hmac.compare_digest(given, _mac(call, place, session, expiry).encode()):
            return session
    return None


def _mac(call: Call, place: DocsTarget, session: Session, until: int) -> str:
    bound = f"docs {place.repository} {place.name} {place.version} {session.id} {until}"
    return call.hub.secret_hash(bound)[:40]
