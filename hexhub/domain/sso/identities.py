"""SSO identities: the links between users of the OpenID provider and accounts.

An identity is a provider and a subject, never a username or email address, because those are
reassigned. Therefore only its owner can link an existing account.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import sessions, sso_confirmation, users
from hexhub.domain.core import audit, suspension_state
from hexhub.domain.core.audit import Origin
from hexhub.domain.sso import (
    blocks,
    group_roles,
    managed_accounts,
    providers,
    rechecks,
    removed_groups,
    requirement,
)
from hexhub.errors import Invalid, NotFound
from hexhub.schema import Account, Identity, PendingSignUp, ScimAccount, ScimUser, User


def id_of(issuer: str, subject: str) -> str:
    """Return an SSO identity's primary key: the SHA-256 of its issuer and subject."""
    return hashlib.sha256(f"{issuer}\0{subject}".encode()).hexdigest()


def find(view: View, issuer: str, subject: str) -> Identity | None:
    """Return the identity of a subject, if it is linked."""
    found = (view.get(Identity, id_of(url, subject)) for url in providers.urls(view, issuer))
    return next(filter(None, found), None)


def of_user(view: View, username: str) -> Identity | None:
    """Return the identity that is linked to an account."""
    return next(view.find(Identity, "user", username), None)


def username_from(preferred: str) -> str:
    """Derive a username from the provider's, which may be an email address."""
    return preferred.lower().partition("@")[0]


def begin_sign_up(tx: Transaction, row: PendingSignUp) -> None:
    """Store a sign-in until its user has created or linked an account."""
    tx.put(row)


def link(
    tx: Transaction,
    origin: Origin,
    username: str,
    issuer: str,
    subject: str,
    name: str,
    now: datetime,
) -> Identity:
    """Link an identity to an account. Raises Invalid (field `identity`).

    An account has one identity, so a link to a previous provider is removed.
    """
    other = find(tx, issuer, subject)
    if other is not None and other.username != username:
        raise Invalid({"identity": f"is already linked to {other.username}"})
    is_blocked = sso_confirmation.is_blocked(tx, username, now)
    if is_blocked and other is None and sso_confirmation.current_link(tx, username):
        # That includes a link with an earlier issuer URL, before `sso move`.
        raise Invalid({"identity": "is linked to another SSO identity: contact an administrator"})
    former = of_user(tx, username)
    if former and former.issuer in providers.urls(tx, issuer) and former.subject != subject:
        raise Invalid({"identity": f"{username} is linked to another SSO identity: unlink first"})
    if former is not None:
        tx.delete(former)
        if former.issuer not in providers.urls(tx, issuer):
            managed_accounts.forget_addresses(tx, former.username, now)
            for source in (group_roles.OIDC, group_roles.SCIM):
                group_roles.attribute(tx, former.username, source, former.issuer)
        if providers.succeeds(tx, issuer, former.issuer):
            removed_groups.clear(tx, former.username, now)
    row = Identity(
        id=id_of(issuer, subject),
        issuer=issuer,
        subject=subject,
        username=users.find(tx, username).username,
        name=name,
        created_at=now,
        signed_in_at=now,
    )
    tx.put(row)
    blocks.end(tx, username)
    providers.register(tx, issuer)
    if pending := tx.get(PendingSignUp, row.id):
        tx.delete(pending)
    _audit(tx, origin, "identity.link", row, now)
    return row


def unlink_own(tx: Transaction, origin: Origin, username: str, now: datetime) -> Identity:
    """Unlink at the user's request. Raises Invalid (field `identity`), NotFound."""
    row = of_user(tx, username)
    if row is not None and (row.lapsed_at is not None or row.failure is not None):
        # Otherwise a deprovisioned user with a password could avoid the coming suspension.
        raise Invalid({"identity": "Sign in with SSO again before you unlink your account."})
    return unlink(tx, origin, username, now)


def unlink(tx: Transaction, origin: Origin, username: str, now: datetime) -> Identity:
    """Remove an SSO link, the roles from the provider's groups, and all sessions.

    SCIM continues to manage the account. Raises NotFound if there is no link.
    """
    row = of_user(tx, username)
    if row is None:
        raise NotFound(f"{username} is not linked to a provider")
    tx.delete(row)
    blocks.begin(tx, username, now)
    uses_scim = next(tx.scan(ScimUser), None) is not None
    for account in list(tx.find(ScimAccount, "user", username)):
        if uses_scim or account.suspended_at is not None:
            tx.put(msgspec.structs.replace(account, unlinked=True))
        else:
            tx.delete(account)
    sessions.terminate_all(tx, Account.format_user(username), now)
    group_roles.apply(tx, username, (), group_roles.OIDC, now)
    managed_accounts.forget_sso_address(tx, username, now)
    _audit(tx, origin, "identity.unlink", row, now)
    requirement.warn_of_blocked(tx, now, username)
    return row


def is_suspended_without_link(view: View, user: User, issuer: str) -> bool:
    """Whether a user is suspended whom this provider's sign-in would not recognize."""
    if not suspension_state.applies_to_address(suspension_state.sources(view, user)):
        return False
    identity = of_user(view, user.username)
    return identity is None or identity.issuer not in providers.urls(view, issuer)


def find_suspended_by_address(view: View, address: str, issuer: str) -> User | None:
    """Find the suspended account that a new identity would evade. This can read every account.

    An account that verified the address takes precedence, so that an administrator can admit the
    address's owner by creating one.
    """
    if not address:
        return None
    if holder := users.find_by_address(view, address):
        return holder if is_suspended_without_link(view, holder, issuer) else None
    suspended = (user for user in view.scan(User) if is_suspended_without_link(view, user, issuer))
    return next((user for user in suspended if sso_address(view, user) == address.lower()), None)


def find_provisioned_by_address(view: View, address: str) -> User | None:
    """Find the unused account that SCIM created with this address, and that only SSO can open."""
    user = users.find_by_address(view, address) if address else None
    if user is None or user.password_hash is not None or of_user(view, user.username):
        return None
    accounts = view.find(ScimAccount, "user", user.username)
    return user if any(not each.unlinked for each in accounts) else None


def sso_address(view: View, user: User) -> str | None:
    """Return an SSO user's primary address. Others do not count: a user can type anybody's."""
    used_sso = user.password_hash is None or of_user(view, user.username) is not None
    return user.primary.address if used_sso and user.primary else None


def list_suspended_without_link(view: View, issuer: str) -> list[str]:
    """Name the suspended users who could sign in as new users. This reads every account."""
    return [
        user.username for user in view.scan(User) if is_suspended_without_link(view, user, issuer)
    ]


def create_account(
    tx: Transaction,
    origin: Origin,
    issuer: str,
    subject: str,
    name: str,
    username: str,
    address: str,
    full_name: str | None,
    now: datetime,
    *,
    verified: bool,
    proven: Collection[str] = (),
) -> User:
    """Create a passwordless account at the first sign-in. Raises Invalid.

    `proven` lists the email addresses that the provider has verified.
    """
    if address.lower() in proven:
        managed_accounts.release(tx, origin, address, now)
    user = users.create(
        tx,
        origin,
        username,
        address,
        None,
        now,
        verified=verified,
        full_name=full_name,
        proven=(username_from(name), *proven),
    )
    link(tx, origin, user.username, issuer, subject, name, now)
    return user


def record_sign_in(
    tx: Transaction,
    issuer: str,
    subject: str,
    name: str,
    refresh_token: bytes | None,
    now: datetime,
) -> bool:
    """Record a sign-in, and return whether the account is active."""
    row = find(tx, issuer, subject)
    if row is None:
        return False
    blocks.end(tx, row.username)
    row = rechecks.reset(tx, row, now)
    tx.put(
        msgspec.structs.replace(
            row, name=name, signed_in_at=now, signed_in_issuer=issuer, refresh_token=refresh_token
        )
    )
    return not users.find(tx, row.username).disabled


def _audit(tx: Transaction, origin: Origin, action: str, row: Identity, now: datetime) -> None:
    params = {"issuer": row.issuer, "subject": row.subject}
    audit.record(tx, origin, action, params, now, user=row.username)
