"""User accounts, passwords and one-time links."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import (
    address_matches,
    bulk_revocation,
    credentials,
    memberships,
    offboarding,
    pending_members,
    sessions,
    sso_confirmation,
)
from hexhub.domain.accounts.effective_credentials import KEYS
from hexhub.domain.accounts.memberships import HUB
from hexhub.domain.core import audit, audit_params, mail_queue, suspension_state, validation
from hexhub.domain.core.audit import Origin
from hexhub.errors import Invalid, NotFound
from hexhub.schema import (
    Account,
    Email,
    FormerUser,
    GroupRole,
    Link,
    Membership,
    Organization,
    Owner,
    SsoExemption,
    User,
)

CONFIRM = "confirm"
"""The purpose of a link that reauthenticates a signed-in user."""
LAST_ADMINISTRATOR = "cannot {} the last administrator: create or promote another one first"


def find(view: View, username: str) -> User:
    """Return a user by case-insensitive username. Raises NotFound."""
    user = view.get(User, username.lower())
    if user is None:
        raise NotFound
    return user


def find_by_address(view: View, address: str) -> User | None:
    """The account that has verified this address."""
    return next(view.find(User, "email", address.lower()), None)


def find_public(view: View, name_or_address: str) -> User:
    """Return a user by username or verified public email address. Raises NotFound."""
    if "@" not in name_or_address:
        return find(view, name_or_address)
    user = find_by_address(view, name_or_address)
    if user is None or user.public_address != name_or_address.lower():
        raise NotFound
    return user


def organizations(view: View, username: str) -> list[Membership]:
    """The organizations a user is a member of, by name."""
    return list(view.find(Membership, "user", username))


def create(
    tx: Transaction,
    origin: Origin,
    username: object,
    address: object,
    password_hash: str | None,
    now: datetime,
    *,
    verified: bool,
    admin: bool = False,
    full_name: str | None = None,
    proven: Collection[str] = (),
) -> User:
    """Create an account. Raises Invalid (fields `username`, `emails`).

    `proven` lists the usernames and email addresses known to belong to the user. Values that an
    operator supplies count as proven.
    """
    username = username.lower() if isinstance(username, str) else username
    address = address.lower() if isinstance(address, str) else address
    problem = validation.address(address)
    validation.check(
        {
            "username": validation.username(username),
            "emails": problem if problem in (None, validation.BLANK) else {"email": problem},
        }
    )
    assert isinstance(username, str)
    assert isinstance(address, str)
    if any(tx.get(record, username) for record in (User, Organization, FormerUser)):
        raise Invalid({"username": "has already been taken"})
    if find_by_address(tx, address):
        raise Invalid({"emails": {"email": "already in use"}})
    proven = (username, address) if origin.operator else proven
    pending_members.require_unreserved(tx, username, "username", proven)
    if username not in proven and tx.get(SsoExemption, username):
        raise Invalid({"username": "is reserved: contact an administrator"})
    if verified:
        pending_members.require_unreserved(tx, address, "emails", proven)
    user = User(
        username=username,
        emails=(Email(address=address, verified=verified, primary=True, public=True),),
        password_hash=password_hash,
        full_name=full_name,
        admin=admin,
        created_at=now,
        updated_at=now,
    )
    tx.put(user)
    _audit(tx, origin, "user.create", user, now)
    added = audit_params.email(address, primary=True, public=True)
    audit.record(tx, origin, "email.add", added, now, user=username)
    chosen = {"old_email": None, "new_email": added}
    for action in ("email.primary", "email.public"):
        audit.record(tx, origin, action, chosen, now, user=username)
    address_matches.record(tx, user)
    pending_members.grant_pending_roles(tx, origin, user, proven, now)
    return user


def set_password(
    tx: Transaction,
    origin: Origin,
    username: str,
    password_hash: str,
    now: datetime,
    *,
    keep: str | None = None,
) -> User:
    """Change the password. Sessions other than `keep` may be compromised, and are revoked."""
    user = _change(tx, username, now, password_hash=password_hash)
    sessions.terminate_all(tx, Account.format_user(user.username), now, but=keep)
    audit.record(tx, origin, "password.update", {}, now, user=user.username)
    _notify_password_changed(tx, user, now)
    return user


def set_admin(tx: Transaction, origin: Origin, username: str, admin: bool, now: datetime) -> User:
    """Grant or revoke the hub administrator role.

    Raises Invalid when revoking it from the last administrator, or if it comes only from a group.
    """
    tx.mark_revocation()
    before = find(tx, username)
    by_group = tx.get(GroupRole, HUB, before.username) is not None and before.admin
    if not admin and by_group and memberships.manual_role(tx, HUB, before.username) is None:
        raise Invalid({"admin": "comes from a group; change it at the identity provider"})
    if not admin and not by_group and is_last_administrator(tx, before):
        raise Invalid({"admin": LAST_ADMINISTRATOR.format("remove")})
    memberships.set_manual_role(tx, HUB, before.username, "admin" if admin else None)
    user = _change(tx, before.username, now)
    if not user.admin:
        credentials.revoke_admin_access(tx, origin, user.username, now)
    params = audit_params.user(user) | {"admin": user.admin}
    audit.record(tx, origin, "user.update", params, now, user=user.username)
    return user


def disable(tx: Transaction, origin: Origin, username: str, now: datetime) -> User:
    """Disable an account and revoke its credentials in the same transaction."""
    user = find(tx, username)
    if is_last_administrator(tx, user):
        raise Invalid({"username": LAST_ADMINISTRATOR.format("disable")})
    _revoke_credentials(tx, user.username, now)
    sources = suspension_state.sources(tx, user) | {suspension_state.ADMINISTRATOR}
    user = msgspec.structs.replace(user, was_suspended=False)
    user = _set_suspension(tx, origin, user, sources, now)
    offboarding.offboard(tx, origin, user.username, now)
    return user


def _revoke_credentials(tx: Transaction, username: str, now: datetime) -> None:
    """Revoke every key, session, token, link and pending device code of a user."""
    owner = Account.format_user(username)
    bulk_revocation.revoke(tx, owner, KEYS, now)
    sessions.terminate_all(tx, owner, now)
    for link in list(tx.find(Link, "user", username)):
        tx.delete(link)


def enable(tx: Transaction, origin: Origin, username: str, now: datetime) -> User:
    """Enable an account. Revoked keys stay revoked; keys that were only suspended work again."""
    user = find(tx, username)
    remaining = suspension_state.after_resume(suspension_state.sources(tx, user))
    return _set_suspension(tx, origin, user, remaining, now)


def _set_suspension(
    tx: Transaction, origin: Origin, user: User, sources: frozenset[str], now: datetime
) -> User:
    user = suspension_state.store(tx, user, sources, now)
    params = audit_params.user(user) | {"disabled": user.disabled}
    audit.record(tx, origin, "user.update", params, now, user=user.username)
    return user


def administrators(view: View) -> list[User]:
    """Every enabled account that administers this hub."""
    return [user for user in view.scan(User) if user.admin and not user.disabled]


def is_last_administrator(view: View, user: User) -> bool:
    """Whether this user is the hub's only active administrator."""
    if not user.admin or user.disabled:
        return False
    others = (other for other in view.scan(User) if other.username != user.username)
    return not any(other.admin and not other.disabled for other in others)


def has_administrator(view: View) -> bool:
    """Whether the hub has an active administrator."""
    return any(user.admin and not user.disabled for user in view.scan(User))


def list_ownerships(view: View, username: str) -> list[Owner]:
    """The packages this user owns."""
    return list(view.find(Owner, "user", username))


def add_link(
    tx: Transaction,
    origin: Origin,
    token_hash: str,
    purpose: str,
    username: str,
    expires_at: datetime,
    now: datetime,
    *,
    address: str | None = None,
    provider_session: str | None = None,
    created_by: str = "",
) -> None:
    """Store a one-time link; an earlier one for the same purpose and address becomes invalid.

    `created_by` is the administrator who receives a link for another user.
    """
    user = find(tx, username)
    if purpose == "password":
        audit.record(tx, origin, "password.reset.init", {}, now, user=user.username)
    for link in list(tx.find(Link, "user", user.username, purpose)):
        # Anyone can request a password reset, which must not cancel an administrator's link.
        if link.address == address and (created_by or not link.created_by):
            tx.delete(link)
    tx.put(
        Link(
            token_hash=token_hash,
            purpose=purpose,
            username=user.username,
            address=address,
            provider_session=provider_session,
            created_by=created_by,
            created_at=now,
            expires_at=expires_at,
        )
    )


def find_link(view: View, token_hash: str, purpose: str, now: datetime) -> Link:
    """Return an unexpired one-time link with this purpose. Raises NotFound."""
    link = view.get(Link, token_hash)
    if link is None or link.purpose != purpose or not is_valid_link(view, link, now):
        raise NotFound("This link is no longer valid")
    return link


def is_valid_link(view: View, link: Link, now: datetime) -> bool:
    """Whether a link is unexpired, and its issuer could still issue it.

    Offboarding and demotion delete such links, but not on a member that runs an earlier release.
    """
    username = Account(link.created_by).user
    issuer = view.get(User, username) if username else None
    permitted = username is None or (
        issuer is not None and issuer.admin and sso_confirmation.has_access(view, issuer, now)
    )
    return permitted and link.expires_at > now


def use_link(tx: Transaction, token_hash: str, purpose: str, now: datetime) -> str:
    """Consume a one-time link and return its username. Raises NotFound."""
    link = find_link(tx, token_hash, purpose, now)
    tx.delete(link)
    return link.username


def confirm_by_link(
    tx: Transaction, token_hash: str, username: str, session_id: str, now: datetime
) -> None:
    """Reauthenticate a session with a one-time link. Raises NotFound for another user's link."""
    if use_link(tx, token_hash, CONFIRM, now) != username:
        raise NotFound("This link belongs to another user")
    sessions.confirm(tx, session_id, now)


def use_password_link(
    tx: Transaction, origin: Origin, token_hash: str, password_hash: str, now: datetime
) -> User:
    """Consume a password reset link and set the password."""
    link = find_link(tx, token_hash, "password", now)
    tx.delete(link)
    # The old password may have been compromised.
    sessions.terminate_all(tx, Account.format_user(link.username), now)
    user = _change(tx, link.username, now, password_hash=password_hash)
    audit.record(tx, origin, "password.reset.finish", {}, now, user=user.username)
    _notify_password_changed(tx, user, now)
    return user


def create_first_administrator(
    tx: Transaction,
    origin: Origin,
    username: object,
    address: object,
    password_hash: str | None,
    now: datetime,
) -> User:
    """Create the first administrator. Refused when there is one."""
    if administrators(tx):
        raise NotFound("This hub already has an administrator")
    proven = (str(username).lower(), str(address).lower())
    return create(
        tx, origin, username, address, password_hash, now, verified=True, admin=True, proven=proven
    )


def _audit(tx: Transaction, origin: Origin, action: str, user: User, now: datetime) -> None:
    audit.record(tx, origin, action, audit_params.user(user), now, user=user.username)


def _notify_password_changed(tx: Transaction, user: User, now: datetime) -> None:
    values = {"username": user.username}
    mail_queue.queue_for_users(tx, [user.username], "password_changed", values, now)


def _change(tx: Transaction, username: str, now: datetime, **fields: object) -> User:
    user = msgspec.structs.replace(find(tx, username), updated_at=now, **fields)
    tx.put(user)
    return user
