"""Issues, refreshes and revokes OAuth access tokens."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import islice

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import (
    effective_credentials,
    permissions,
    scopes,
    sessions,
    sso_confirmation,
)
from hexhub.domain.auth import job_keys, offline_tokens, principals
from hexhub.domain.core import audit
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import Origin, Params
from hexhub.errors import Malformed, NotFound, OauthRefused
from hexhub.formats.crypto.access_token import Claims, TokenKey, scope_claim
from hexhub.schema import Account, Key, OauthClient, Session, Token

ACCESS_LIFETIME = timedelta(seconds=1800)
"""Must be above 300 s: with less left, clients refresh before every command."""
SHOWN_MAX = 100
"""The maximum number of key tokens listed. A busy CI system creates many."""


@dataclass(frozen=True, slots=True)
class TokenInputs:
    """The inputs for issuing tokens: the signing key and two new IDs."""

    key: TokenKey
    access_id: str
    refresh_id: str


@dataclass(frozen=True, slots=True)
class IssuedTokens:
    """The signed tokens to return to the client, and their stored row."""

    access: str
    refresh: str | None
    row: Token


def issue(
    tx: Transaction,
    mint: TokenInputs,
    client: OauthClient,
    session: Session,
    granted: tuple[str, ...],
    now: datetime,
) -> IssuedTokens:
    """Issue an access token and a refresh token for a session.

    The refresh token expires with the session. Refreshing does not extend it. Raises SsoRequired.
    """
    sso_confirmation.require(tx, Account(session.owner).name, now)
    found = scopes.expand_repositories(tx, session.owner, granted)
    until = now + ACCESS_LIFETIME
    refresh = mint.key.sign(Claims(session.owner, mint.refresh_id, found, session.expires_at), now)
    row = Token(
        jti=mint.access_id,
        owner=session.owner,
        client=client.client_id,
        granted=granted,
        scopes=found,
        session=session.id,
        refresh_jti=mint.refresh_id,
        refresh_hash=hash_of(refresh),
        generation=effective_credentials.generation(tx, session.owner),
        created_at=now,
        expires_at=until,
        refresh_until=session.expires_at,
    )
    tx.put(row)
    access = mint.key.sign(Claims(session.owner, mint.access_id, found, until), now)
    return IssuedTokens(access, refresh, row)


def refresh(
    tx: Transaction, mint: TokenInputs, client: OauthClient, presented: str, now: datetime
) -> IssuedTokens:
    """Exchange a refresh token for a new pair, and revoke the old pair. Raises OauthRefused."""
    try:
        claims = mint.key.read(presented, None)
    except Malformed:
        raise OauthRefused("invalid_grant", "Invalid refresh token") from None
    row = next(tx.find(Token, "refresh", claims.jti), None)
    if row is None or row.client != client.client_id or row.refresh_until is None:
        raise OauthRefused("invalid_grant", "Invalid refresh token")
    session = tx.get(Session, row.session) if row.session else None
    if row.revoked_at is not None or session is None:
        raise OauthRefused("invalid_grant", "Refresh token has been revoked")
    if row.refresh_until <= now:
        raise OauthRefused("invalid_grant", "Refresh token has expired")
    revoke(tx, row, now)
    return issue(tx, mint, client, session, effective_credentials.token(tx, row).granted, now)


def exchange(
    tx: Transaction,
    mint: TokenInputs,
    client: OauthClient,
    lookup: str,
    wanted: tuple[str, ...],
    now: datetime,
) -> IssuedTokens:
    """Exchange an API key for a short-lived token (client credentials grant).

    No session is created, because the session limit would make parallel CI jobs revoke each other.
    """
    row = _row_for_key(tx, mint, client, lookup, wanted, now)
    tx.put(row)
    return _sign_access_token(mint, row, now)


def exchange_offline(
    view: View,
    mint: TokenInputs,
    client: OauthClient,
    lookup: str,
    wanted: tuple[str, ...],
    now: datetime,
) -> IssuedTokens | None:
    """Exchange an API key without a write. Returns None if the token would need a stored row."""
    if not offline_tokens.allows(wanted):
        return None
    row = _row_for_key(view, mint, client, lookup, wanted, now)
    if not offline_tokens.allows(row.scopes) or (row.scopes and not scope_claim(row.scopes)):
        return None
    return _sign_access_token(
        mint, msgspec.structs.replace(row, jti=offline_tokens.token_id(view, row)), now
    )


def _sign_access_token(mint: TokenInputs, row: Token, now: datetime) -> IssuedTokens:
    access = mint.key.sign(Claims(row.owner, row.jti, row.scopes, row.expires_at), now)
    return IssuedTokens(access, None, row)


def _row_for_key(
    view: View,
    mint: TokenInputs,
    client: OauthClient,
    lookup: str,
    wanted: tuple[str, ...],
    now: datetime,
) -> Token:
    source = principals.of_key(view, job_keys.rows_of_secret(view, lookup), now)
    if source is None or source.key is None:
        raise OauthRefused("invalid_client", "Invalid API key")
    key, wanted = source.key, tuple(dict.fromkeys(_governing_scope(view, each) for each in wanted))
    if source.is_job:
        found = scopes.of_job(permissions.of_job(source), wanted)
    else:
        found = scopes.of_key(view, key, wanted)
        if not scopes.owner_has_access(view, key.owner, found):
            raise OauthRefused("invalid_scope", scopes.EXCEEDED)
    return Token(
        jti=mint.access_id,
        owner=key.owner,
        client=client.client_id,
        granted=found,
        scopes=found,
        key=key.lookup,
        generation=effective_credentials.generation(view, key.owner),
        created_at=now,
        expires_at=now + ACCESS_LIFETIME,
    )


def _governing_scope(view: View, scope: str) -> str:
    """Hex requests `repository:NAME` for a mirrored hex.pm organization too."""
    domain, _, name = scope.partition(":")
    if domain != "repository" or not name:
        return scope
    return f"repository:{permissions.governing_repository(view, name)}"


def _row_of(view: View, claims: Claims) -> Token | None:
    """The row of an access token. An offline token has a stored row only once it is revoked."""
    return view.get(Token, claims.jti) or offline_tokens.row_of(view, claims, ACCESS_LIFETIME)


def actor(view: View, claims: Claims, now: datetime) -> Actor | None:
    """The actor of an access token; None when it is no longer valid."""
    row = _row_of(view, claims)
    if row is None or row.owner != claims.subject:
        return None
    return principals.of_token(view, row, now)


def revoke(tx: Transaction, row: Token, now: datetime) -> None:
    """Revoke a token pair. The row is retained until the refresh token would have expired."""
    if row.revoked_at is None:
        tx.put(msgspec.structs.replace(row, revoked_at=now))


def live_of_keys(view: View, held: Iterable[Token], now: datetime) -> list[tuple[Token, Key]]:
    """Return the newest valid tokens in `held` that were issued for API keys, with those keys."""
    newest = (row for row in held if row.key and row.expires_at > now)
    rows = sorted(newest, key=lambda row: row.created_at, reverse=True)
    current = (effective_credentials.token(view, row) for row in rows)
    valid = (row for row in current if row.revoked_at is None)
    pairs = ((row, effective_credentials.get_key(view, row.key)) for row in valid if row.key)
    live = ((row, key) for row, key in pairs if key is not None and not key.revoked(now))
    return list(islice(live, SHOWN_MAX))


def revoke_of_key(tx: Transaction, origin: Origin, owner: str, jti: str, now: datetime) -> None:
    """Revoke one token that was exchanged for a key; the key stays valid. Raises NotFound."""
    row = tx.get(Token, jti)
    key = tx.get(Key, row.key) if row is not None and row.key is not None else None
    if row is None or key is None or row.owner != owner or row.revoked_at is not None:
        raise NotFound
    revoke(tx, row, now)
    params: Params = {"id": row.jti, "key": key.name, "client_id": row.client}
    audit.record(tx, origin, "token.revoke", params, now, user=Account(owner).name)


def revoke_presented(
    tx: Transaction, key: TokenKey, presented: str, client_id: str | None, now: datetime
) -> None:
    """Revoke the pair of a token if it belongs to this client; otherwise do nothing.

    A token from a key exchange, which has no session, needs no client ID.
    """
    tx.mark_revocation()
    try:
        claims = key.read(presented, None)
    except Malformed:
        return
    row = _row_of(tx, claims) or next(tx.find(Token, "refresh", claims.jti), None)
    if row is None:
        return
    is_own = not row.session if client_id is None else row.client == client_id.lower()
    if is_own:
        revoke(tx, row, now)


def revoke_by_hash(
    tx: Transaction, origin: Origin, token_hash: str, now: datetime
) -> Session | None:
    """Revoke the session of the refresh token with this SHA-256 (hex, any case), if any."""
    tx.mark_revocation()
    row = next(tx.find(Token, "refresh_hash", token_hash.lower()), None)
    session = tx.get(Session, row.session) if row is not None and row.session else None
    if session is not None:
        sessions.revoke(tx, origin, session.owner, session.id, now)
    return session


def hash_of(token: str) -> str:
    """The hash by which `revoke_by_hash` finds a refresh token."""
    return hashlib.sha256(token.encode()).hexdigest()
