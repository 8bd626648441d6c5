"""Decides whether work may continue after its request was authenticated.

Uploads, transfers, jobs and batches stop when access is taken away. Expiry never stops them,
because long work routinely outlasts a token, a session or a CI job's key.

Jobs and operations store a `CredentialReference` for `find_loss`. An operation without `abort`
always finishes. A queued email has no credential, so `mail_queue.claim` checks only its recipient's
roles.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from enum import Enum, auto

from cluster import View
from hexhub.domain.accounts import effective_credentials
from hexhub.domain.core.actors import Actor
from hexhub.schema import Account, CredentialReference, Session, Token, User


class Loss(Enum):
    CREDENTIAL = auto()
    """The credential was revoked, or its user was suspended or deleted."""
    PERMISSION = auto()
    """The user lost a role, or the key lost a permission."""


def reference(actor: Actor) -> CredentialReference:
    """Identify the actor's credential. The reference is empty for a password or a browser."""
    token = actor.token
    if token is not None and token.session is not None:
        # A refresh revokes the previous token, so only the session counts.
        return CredentialReference(session=token.session, session_expires_at=token.refresh_until)
    return CredentialReference(key=actor.key_lookup, token=token.jti if token else None)


def find_loss(
    view: View,
    by: str,
    credential: CredentialReference | None,
    is_permitted: Callable[[Actor], bool],
    now: datetime | None = None,
) -> Loss | None:
    """Return the reason why the work that `by` (`Origin.by`) started must stop, if any.

    `is_permitted` receives the current user or organization, with the current key if the work
    depends on one. Work that can outlast the row of an expired session must pass `now`.
    """
    author = Account(by)
    if not (author.user or author.org):
        return None
    held = credential or CredentialReference()
    user = view.get(User, author.user) if author.user else None
    key = effective_credentials.get_key(view, held.key) if held.key else None
    if (
        (author.user and (user is None or user.disabled))
        # Unlike an expiry, a revocation takes effect no later than the key's last change.
        or (held.key and (key is None or key.revoked(key.updated_at)))
        or _is_signed_out(view, held, now)
    ):
        return Loss.CREDENTIAL
    if not is_permitted(Actor(user=user, organization=author.org, key=key)):
        return Loss.PERMISSION
    # Checked last: narrowing a key also revokes its tokens, and is reported as a lost permission.
    token = view.get(Token, held.token) if held.token else None
    if token and effective_credentials.token(view, token).revoked_at is not None:
        return Loss.CREDENTIAL
    return None


def _is_signed_out(view: View, held: CredentialReference, now: datetime | None) -> bool:
    if held.session is None or view.get(Session, held.session) is not None:
        return False
    return now is None or held.session_expires_at is None or now < held.session_expires_at
