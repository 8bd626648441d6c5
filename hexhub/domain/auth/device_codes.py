"""OAuth device authorization (RFC 8628): a client displays a code, and the user approves it.

A device code is derived from a nonce in its row and looked up by hash. The table alone reveals no
code.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import scopes, sessions, users
from hexhub.domain.auth import tokens
from hexhub.domain.auth.tokens import IssuedTokens, TokenInputs
from hexhub.domain.core.audit import Origin
from hexhub.errors import Invalid, NotFound, OauthRefused
from hexhub.schema import Account, DeviceCode, OauthClient, Session, Token

LIFETIME = timedelta(seconds=600)
INTERVAL_S = 5
USER_CODE_ALPHABET = "23456789BCDFGHJKLMNPQRSTVWXYZ"
USER_CODE_LENGTH = 8
NAME_LENGTH_MAX = 128

PENDING, APPROVED, DENIED = "pending", "approved", "denied"
TWO_FACTOR_NEEDED = "enable two-factor authentication before you grant write access"
ADMINISTRATORS_ONLY = "only a hub administrator can grant this access"


@dataclass(frozen=True, slots=True)
class Codes:
    """The generated codes of one authorization. The device code is derived from `nonce`."""

    code_hash: str
    nonce: str
    user_code: str


def request(
    tx: Transaction,
    client: OauthClient,
    wanted: tuple[str, ...],
    name: object,
    codes: Codes,
    now: datetime,
) -> DeviceCode:
    """Start a device authorization. Raises OauthRefused if the user code is in use."""
    if any(row.expires_at > now for row in tx.find(DeviceCode, "user_code", codes.user_code)):
        raise OauthRefused("server_error", "Try again")
    row = DeviceCode(
        code_hash=codes.code_hash,
        nonce=codes.nonce,
        user_code=codes.user_code,
        client=client.client_id,
        name=_display_name(name),
        scopes=scopes.split_api_scope(wanted),
        created_at=now,
        expires_at=now + LIFETIME,
    )
    tx.put(row)
    return row


def _display_name(name: object) -> str:
    """Reduce a client-supplied name to one printable line for pages and emails."""
    if not isinstance(name, str):
        return ""
    return "".join(char for char in name if char.isprintable())[:NAME_LENGTH_MAX].strip()


def normalize_user_code(user_code: object) -> str:
    """Normalize a typed user code, ignoring dashes, spaces and case."""
    text = user_code if isinstance(user_code, str) else ""
    return "".join(char for char in text.upper() if char in USER_CODE_ALPHABET)[:32]


def find_pending(view: View, user_code: object, now: datetime) -> DeviceCode:
    """The pending authorization of a user code. Raises NotFound."""
    for row in view.find(DeviceCode, "user_code", normalize_user_code(user_code)):
        if row.state == PENDING and row.expires_at > now:
            return row
    raise NotFound("This code is invalid or has expired. Run the command again for a new code.")


def approve(
    tx: Transaction,
    origin: Origin,
    user_code: object,
    username: str,
    chosen: tuple[str, ...],
    session: Session,
    now: datetime,
    *,
    two_factor: bool,
) -> DeviceCode:
    """Approve a device authorization with a subset of the requested scopes.

    Raises NotFound. Raises Invalid (field `scopes`) for no scopes, unrequested scopes, or write
    access without two-factor authentication.
    """
    row = find_pending(tx, user_code, now)
    granted = tuple(scope for scope in row.scopes if scope in chosen)
    if not granted or len(granted) != len(set(chosen)):
        raise Invalid({"scopes": "select at least one of the requested scopes"})
    if row.client == scopes.CLI_CLIENT_ID and not users.find(tx, username).admin:
        raise Invalid({"scopes": ADMINISTRATORS_ONLY})
    if scopes.allows_write(granted) and not two_factor:
        raise Invalid({"scopes": TWO_FACTOR_NEEDED})
    sessions.create(tx, origin, session, now)
    owner = Account.format_user(username)
    return _change(tx, row, state=APPROVED, owner=owner, session=session.id, granted=granted)


def deny(tx: Transaction, user_code: object, username: str, now: datetime) -> DeviceCode:
    """Deny a pending device authorization. Raises NotFound."""
    row, owner = find_pending(tx, user_code, now), Account.format_user(username)
    denied = (code for code in tx.find(DeviceCode, "owner", owner) if code.state == DENIED)
    sessions.limit_codes(tx, denied)
    return _change(tx, row, state=DENIED, owner=owner)


def poll(
    tx: Transaction, mint: TokenInputs, client: OauthClient, code_hash: str | None, now: datetime
) -> IssuedTokens:
    """Issue tokens for an approved code. A repeated poll revokes the previous pair.

    Raises OauthRefused, including while the authorization is pending.
    """
    row, session = find_approved(tx, client, code_hash, now)
    former = tx.get(Token, row.token) if row.token else None
    if former is not None:
        tokens.revoke(tx, former, now)
    issued = tokens.issue(tx, mint, client, session, row.granted, now)
    _change(tx, row, token=issued.row.jti)
    return issued


def find_approved(
    view: View, client: OauthClient, code_hash: str | None, now: datetime
) -> tuple[DeviceCode, Session]:
    """Return a client's approved authorization and its session. Raises OauthRefused."""
    row = view.get(DeviceCode, code_hash) if code_hash else None
    if row is None:
        raise OauthRefused("invalid_grant", "Invalid device code")
    if row.client != client.client_id:
        raise OauthRefused("invalid_client", "Invalid client")
    if row.state == DENIED:
        raise OauthRefused("access_denied", "Authorization denied by user")
    if row.expires_at <= now:
        raise OauthRefused("expired_token", "Device code has expired")
    session = view.get(Session, row.session) if row.session else None
    if row.state == PENDING:
        raise OauthRefused("authorization_pending", "Authorization pending")
    if session is None:
        raise OauthRefused("invalid_grant", "Invalid device code")
    return row, session


def newest_pending(view: View, now: datetime) -> DeviceCode | None:
    """The newest pending authorization."""
    pending = [
        row for row in view.scan(DeviceCode) if row.state == PENDING and row.expires_at > now
    ]
    return max(pending, key=lambda row: row.created_at, default=None)


def _change(tx: Transaction, row: DeviceCode, **fields: object) -> DeviceCode:
    changed = msgspec.structs.replace(row, **fields)
    tx.put(changed)
    return changed
