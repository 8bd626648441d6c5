"""Two-factor authentication with TOTP and recovery codes.

Secrets are encrypted, and recovery codes are hashed.
"""

from __future__ import annotations

import hmac
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import sessions, users
from hexhub.domain.core import audit, audit_params, change_notices, mail_queue
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.errors import Invalid, NotFound
from hexhub.formats.crypto import one_time_password
from hexhub.schema import Account, TwoFactor

USED_MAX = 2 * len(one_time_password.STEPS)
"""The number of used time steps to store. It exceeds the number that are valid at once."""
NEEDED = "Two-factor authentication must be enabled for API write access"
REQUIRED = "Two-factor authentication required. Include X-Hex-OTP header with your TOTP code."
WRONG = "Invalid two-factor authentication code"
TOO_MANY = "Too many failed two-factor authentication attempts. Please try again later."


def enabled(view: View, username: str) -> TwoFactor | None:
    """Return the user's second factor, or None unless it is enabled."""
    row = view.get(TwoFactor, username)
    return row if row is not None and row.confirmed else None


def begin(tx: Transaction, username: str, secret: bytes, now: datetime) -> TwoFactor:
    """Store an encrypted TOTP secret, pending `confirm`. Raises Invalid if already enabled."""
    user = users.find(tx, username)
    if enabled(tx, user.username):
        raise Invalid({"code": "two-factor authentication is already enabled"})
    row = TwoFactor(username=user.username, secret=secret, created_at=now)
    tx.put(row)
    return row


def confirm(
    tx: Transaction,
    origin: Origin,
    username: str,
    secret: bytes,
    recovery_hashes: tuple[str, ...],
    now: datetime,
    *,
    keep: str | None = None,
    used_steps: tuple[int, ...] = (),
) -> None:
    """Enable the second factor after the caller verified a code for `secret`. Raises NotFound.

    Browser sessions other than `keep` never presented it, and are revoked. `used_steps` has the
    time step of the verified code, which cannot sign in afterward.
    """
    row = tx.get(TwoFactor, username)
    if row is None or row.secret != secret:
        raise NotFound
    row = msgspec.structs.replace(row, used_steps=used_steps)
    tx.put(msgspec.structs.replace(row, confirmed=True, recovery_hashes=recovery_hashes))
    audit.record(tx, origin, "security.update", audit_params.user(users.find(tx, username)), now)
    _notify(tx, username, "two_factor_enabled", now)
    for session in sessions.live(tx, Account.format_user(username), now):
        if session.kind == sessions.BROWSER and session.id != keep:
            sessions.revoke(tx, origin, session.owner, session.id, now)
            text = "Your other browser sessions were revoked."
            change_notices.add(tx, ChangeNotice(NoticeKind.ENDED_SESSIONS, text, level="note"))


def rotate_recovery_codes(
    tx: Transaction,
    origin: Origin,
    username: str,
    recovery_hashes: tuple[str, ...],
    now: datetime,
) -> None:
    """Replace all recovery codes. Raises NotFound unless the second factor is enabled."""
    row = enabled(tx, username)
    if row is None:
        raise NotFound
    tx.put(msgspec.structs.replace(row, recovery_hashes=recovery_hashes))
    user = audit_params.user(users.find(tx, username))
    audit.record(tx, origin, "security.rotate_recovery_codes", user, now)
    _notify(tx, username, "recovery_codes_rotated", now)


def disable(tx: Transaction, origin: Origin, username: str, now: datetime) -> None:
    """Disable two-factor authentication, at the request of the user or the operator."""
    row = tx.get(TwoFactor, username)
    if row is not None:
        tx.delete(row)
        audit.record(
            tx,
            origin,
            "security.update",
            audit_params.user(users.find(tx, username)),
            now,
            user=username,
        )
        _notify(tx, username, "two_factor_disabled", now)


def _notify(tx: Transaction, username: str, template: str, now: datetime) -> None:
    mail_queue.queue_for_users(tx, [username], template, {"username": username}, now)


def use_recovery_code(
    tx: Transaction, origin: Origin, username: str, code_hash: str, now: datetime
) -> bool:
    """Consume a recovery code. Returns False if it is unknown or already used."""
    row = enabled(tx, username)
    if row is None:
        return False
    left = tuple(
        known for known in row.recovery_hashes if not hmac.compare_digest(known, code_hash)
    )
    if len(left) == len(row.recovery_hashes):
        return False
    tx.put(msgspec.structs.replace(row, recovery_hashes=left))
    user = audit_params.user(users.find(tx, username))
    audit.record(tx, origin, "security.use_recovery_code", user, now, user=username)
    return True


def use_time_step(tx: Transaction, username: str, step: int) -> bool:
    """Consume a TOTP time step for sign-in. Returns False if it was already used."""
    row = enabled(tx, username)
    if row is None or step in row.used_steps:
        return False
    used = sorted((*row.used_steps, step))[-USED_MAX:]
    tx.put(msgspec.structs.replace(row, used_steps=tuple(used)))
    return True
