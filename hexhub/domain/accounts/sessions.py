"""Browser and OAuth sessions. A user has at most five."""

from __future__ import annotations

import hmac
from collections.abc import Iterable
from datetime import datetime, timedelta
from itertools import islice

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import bulk_revocation
from hexhub.domain.accounts.effective_credentials import TOKENS
from hexhub.domain.core import audit
from hexhub.domain.core.audit import Origin, Params
from hexhub.errors import NotFound
from hexhub.schema import Account, AuthorizationCode, DeviceCode, Link, Session, SessionUse, User

LIFETIME = timedelta(days=30)
LIVE_MAX = 5
CONFIRMED_FOR = timedelta(hours=1)
"""How long sensitive actions are allowed after the user authenticates."""

CODES_MAX = 20
"""Authorization codes, and denied device codes, per user. Signing out deletes them all at once."""

BATCH_SIZE = 500
BROWSER, OAUTH = "browser", "oauth"


def live(view: View, owner: str, now: datetime) -> list[Session]:
    """Return the active sessions of `user:NAME`, most recently used first."""
    found = [row for row in view.find(Session, "owner", owner) if row.expires_at > now]
    return sorted(found, key=lambda row: last_used(view, row), reverse=True)


def last_used(view: View, session: Session) -> datetime:
    """When a session was last used, or created."""
    use = view.get(SessionUse, session.id)
    return use.used_at if use else session.created_at


def create(tx: Transaction, origin: Origin, session: Session, now: datetime) -> Session:
    """Store a new session. Beyond the limit, the least recently used session is revoked."""
    for spare in live(tx, session.owner, now)[LIVE_MAX - 1 :]:
        terminate(tx, spare)
    tx.put(session)
    _audit(tx, origin, "session.create", session, now)
    return session


def new_browser_session(
    owner: str, secret_hash: str, ip: str, user_agent: str, now: datetime
) -> Session:
    """Build a browser session from the keyed hash (64 hex digits) of its cookie."""
    return Session(
        id=secret_hash[:32],
        verifier=secret_hash[32:],
        owner=owner,
        kind=BROWSER,
        ip=ip,
        user_agent=user_agent[:255],
        created_at=now,
        confirmed_at=now,
        expires_at=now + LIFETIME,
    )


def new_oauth_session(
    owner: str, id: str, client: str, name: str, ip: str, user_agent: str, now: datetime
) -> Session:
    """Build an OAuth session. `ip` and `user_agent` are those of the approval request."""
    return Session(
        id=id,
        owner=owner,
        kind=OAUTH,
        name=name or None,
        client=client,
        ip=ip,
        user_agent=user_agent[:255],
        created_at=now,
        confirmed_at=now,
        expires_at=now + LIFETIME,
    )


def by_cookie(view: View, secret_hash: str, now: datetime) -> tuple[Session, User] | None:
    """The live session of a browser's cookie, and its user."""
    row = view.get(Session, secret_hash[:32])
    if row is None or row.kind != BROWSER or row.expires_at <= now:
        return None
    if not hmac.compare_digest(row.verifier, secret_hash[32:]):
        return None
    user = view.get(User, Account(row.owner).name)
    return (row, user) if user is not None and not user.disabled else None


def confirm(tx: Transaction, session_id: str, now: datetime) -> None:
    """Record that the user reauthenticated."""
    row = tx.get(Session, session_id)
    if row is not None:
        tx.put(msgspec.structs.replace(row, confirmed_at=now))


def record_round_trip(tx: Transaction, session_id: str, now: datetime) -> None:
    """Record the weaker confirmation of an account that has no way to reauthenticate."""
    if (row := tx.get(Session, session_id)) is not None:
        tx.put(msgspec.structs.replace(row, round_trip_at=now))


def has_recent_round_trip(session: Session, now: datetime) -> bool:
    """Whether the weaker confirmation is still valid."""
    return session.round_trip_at is not None and now - session.round_trip_at < CONFIRMED_FOR


def is_recently_confirmed(session: Session, now: datetime) -> bool:
    """Whether the user authenticated recently enough for a sensitive action."""
    return now - session.confirmed_at < CONFIRMED_FOR


def limit_codes(tx: Transaction, codes: Iterable[AuthorizationCode | DeviceCode]) -> None:
    """Delete the oldest of a user's codes, to make room for one more."""
    for code in sorted(codes, key=lambda row: row.created_at, reverse=True)[CODES_MAX - 1 :]:
        tx.delete(code)


def terminate(tx: Transaction, session: Session) -> None:
    """Delete a session and its device code. Writes no audit record.

    A token is refused without its session, so tokens are left to expire. Their number is unbounded.
    """
    for code in list(tx.find(DeviceCode, "owner", session.owner)):
        if code.session == session.id:
            tx.delete(code)
    use = tx.get(SessionUse, session.id)
    if use is not None:
        tx.delete(use)
    tx.delete(session)


def terminate_batch(tx: Transaction, now: datetime) -> int:
    """Delete some of the sessions that were created before `now`. Returns their number."""
    batch = list(islice((row for row in tx.scan(Session) if row.created_at <= now), BATCH_SIZE))
    for session in batch:
        tx.delete(session)
        tx.delete(SessionUse(session=session.id, used_at=now, ip="", user_agent=""))
    return len(batch)


def revoke(tx: Transaction, origin: Origin, owner: str, session_id: str, now: datetime) -> None:
    """Revoke one of an owner's sessions, with an audit record. Raises NotFound."""
    session = tx.get(Session, session_id)
    if session is None or session.owner != owner:
        raise NotFound
    terminate(tx, session)
    _audit(tx, origin, "session.revoke", session, now)


def revoke_after_sso_logout(
    tx: Transaction, origin: Origin, username: str, ended: str | None, now: datetime
) -> None:
    """Revoke the browser sessions of the provider session `ended`, or all if it is None.

    OAuth clients and keys remain valid, because an ordinary sign-out also triggers this.
    """
    owner = Account.format_user(username)
    for session in list(tx.find(Session, "owner", owner)):
        if session.kind == BROWSER and (ended is None or session.provider_session in (ended, "")):
            revoke(tx, origin, owner, session.id, now)


def terminate_all(tx: Transaction, owner: str, now: datetime, *, but: str | None = None) -> None:
    """Revoke an owner's sessions, tokens, codes and sign-in links, except the session `but`."""
    for session in list(tx.find(Session, "owner", owner)):
        if session.id != but:
            terminate(tx, session)
    bulk_revocation.revoke(tx, owner, TOKENS, now)
    if user := tx.get(User, Account(owner).name):
        tx.put(msgspec.structs.replace(user, token_generation=user.token_generation + 1))
    for code in list(tx.find(DeviceCode, "owner", owner)):
        tx.delete(code)
    for grant in list(tx.find(AuthorizationCode, "owner", owner)):
        tx.delete(grant)
    for link in list(tx.find(Link, "user", Account(owner).name)):
        if link.purpose != "email":  # verifying an address gives no access
            tx.delete(link)


def record_uses(tx: Transaction, uses: list[SessionUse]) -> None:
    """Store the last use of each session that still exists."""
    for use in uses:
        if tx.get(Session, use.session) is not None:
            tx.put(use)


def sign_out(
    tx: Transaction, origin: Origin, username: str, now: datetime, *, but: str | None = None
) -> None:
    """Sign a user out of every browser and client, except the session `but`."""
    terminate_all(tx, Account.format_user(username), now, but=but)
    audit.record(tx, origin, "session.revoke_all", {"username": username}, now, user=username)


def _audit(tx: Transaction, origin: Origin, action: str, session: Session, now: datetime) -> None:
    params: Params = {
        "id": session.id,
        "type": session.kind,
        "name": session.name,
        "client_id": session.client,
        "client": session.client,
    }
    user = Account(session.owner).name
    audit.record(tx, origin, action, params, now, user=user)
