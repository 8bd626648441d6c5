"""The email addresses of an account."""

from __future__ import annotations

from datetime import datetime, timedelta

import msgspec

from cluster import Transaction
from hexhub.domain.accounts import address_matches, pending_members, users
from hexhub.domain.core import audit, audit_params, mail_queue, validation
from hexhub.domain.core.audit import Origin
from hexhub.errors import Invalid, NotFound
from hexhub.schema import Email, Link, User

ADDRESSES_MAX = 20
LINK_LIFETIME = timedelta(hours=24)
PURPOSE = "email"
IN_USE = "already in use"


def add(
    tx: Transaction,
    origin: Origin,
    username: str,
    address: object,
    now: datetime,
    *,
    verified: bool,
) -> User:
    """Add an email address to an account, notify the user, and return the updated user.

    Raises NotFound, Invalid (field `email`).
    """
    user = users.find(tx, username)
    address = address.strip().lower() if isinstance(address, str) else address
    validation.check({"email": validation.address(address)})
    assert isinstance(address, str)
    if any(email.address == address for email in user.emails):
        raise Invalid({"email": IN_USE})
    if users.find_by_address(tx, address):
        raise Invalid({"email": IN_USE})
    if verified:
        proven = (address,) if origin.operator else ()
        pending_members.require_unreserved(tx, address, "email", proven)
    if len(user.emails) >= ADDRESSES_MAX:
        raise Invalid({"email": f"an account can have at most {ADDRESSES_MAX} email addresses"})
    mail_queue.queue_for_users(tx, [user.username], "email_added", {"address": address}, now)
    changed = _put(tx, user, (*user.emails, Email(address=address, verified=verified)), now)
    audit.record(tx, origin, "email.add", audit_params.email(address), now, user=user.username)
    return changed


def send_verification(
    tx: Transaction,
    origin: Origin,
    username: str,
    address: str,
    token_hash: str,
    link: str,
    now: datetime,
) -> None:
    """Email a verification link, invalidating any earlier one. Raises NotFound."""
    user = users.find(tx, username)
    if _find(user, address).verified:
        return
    until = now + LINK_LIFETIME
    users.add_link(tx, origin, token_hash, PURPOSE, username, until, now, address=address)
    mail_queue.queue(tx, address, "email_verification", {"link": link}, now)


def verify(tx: Transaction, origin: Origin, token_hash: str, now: datetime) -> str:
    """Verify an address by the link that was sent to it. Returns the address.

    Raises NotFound for an invalid link, Invalid when another account has verified the address.
    """
    link = users.find_link(tx, token_hash, PURPOSE, now)
    address = link.address or ""
    mark_verified(tx, origin, link.username, address, now, proven=True)
    return address


def mark_verified(
    tx: Transaction,
    origin: Origin,
    username: str,
    address: str | None,
    now: datetime,
    *,
    proven: bool,
) -> str:
    """Mark an email address (None: the primary one) as verified, and return it.

    `proven`: a link or an administrator confirmed the owner. Otherwise the user's word is accepted,
    as on a hub without SMTP, but never for the address of a pending member, which grants roles.
    Raises NotFound, Invalid.
    """
    user = users.find(tx, username)
    email = user.primary if address is None else _find(user, address.strip().lower())
    if email is None:
        raise NotFound(f"{user.username} has no email address")
    address = email.address
    other = users.find_by_address(tx, address)
    if other is not None and other.username != user.username:
        raise Invalid({"email": IN_USE})
    if not proven:
        pending_members.require_unreserved(tx, address, "email", ())
    for link in list(tx.find(Link, "user", user.username, PURPOSE)):
        if link.address == address:
            tx.delete(link)
    if not email.verified:
        user = _change(tx, user, address, now, verified=True)
        params = audit_params.email(address)
        audit.record(tx, origin, "email.verify", params, now, user=user.username)
    if proven:
        pending_members.grant_pending_roles(tx, origin, user, (address,), now)
    return address


def remove(tx: Transaction, origin: Origin, username: str, address: str, now: datetime) -> None:
    """Remove an address. Raises NotFound, Invalid for the primary one."""
    user = users.find(tx, username)
    found = _find(user, address)
    if found.primary:
        raise Invalid({"email": "choose another primary address first"})
    for link in list(tx.find(Link, "user", user.username, PURPOSE)):
        if link.address == address:
            tx.delete(link)
    cancel_emailed_links(tx, user)
    _put(tx, user, tuple(email for email in user.emails if email != found), now)
    params = audit_params.email(address, public=found.public)
    audit.record(tx, origin, "email.remove", params, now, user=user.username)


def choose_primary(
    tx: Transaction, origin: Origin, username: str, address: str, now: datetime
) -> None:
    """Set the primary email address, which must be verified. Raises NotFound, Invalid."""
    user = users.find(tx, username)
    if not _find(user, address).verified:
        raise Invalid({"email": "verify the address first"})
    values = {"username": user.username, "address": address}
    mail_queue.queue_for_users(tx, [user.username], "email_primary", values, now)
    cancel_emailed_links(tx, user)
    _choose(tx, origin, user, address, "primary", now)


def assign(
    tx: Transaction, origin: Origin, username: str, address: str, former: str | None, now: datetime
) -> None:
    """Give an account the directory's address, in place of the `former` one that it assigned.

    Without a former address, a new one becomes primary. No other account may have verified it.
    """
    user = users.find(tx, username)
    is_new = all(email.address != address for email in user.emails)
    replaced = next((each for each in user.emails if each.address == former != address), None)
    if is_new:
        _put(tx, user, (*user.emails, Email(address=address)), now)
        audit.record(tx, origin, "email.add", audit_params.email(address), now, user=username)
    mark_verified(tx, origin, username, address, now, proven=True)
    if replaced.primary if replaced else is_new:
        cancel_emailed_links(tx, user)
        _choose(tx, origin, users.find(tx, username), address, "primary", now)
    if replaced is not None:
        if replaced.public:
            _choose(tx, origin, users.find(tx, username), address, "public", now)
        remove(tx, origin, username, replaced.address, now)


def unverify(tx: Transaction, origin: Origin, user: User, address: str, now: datetime) -> None:
    """Free an address for another account."""
    cancel_emailed_links(tx, user)
    _change(tx, user, address, now, verified=False)
    audit.record(tx, origin, "user.update", audit_params.user(user), now, user=user.username)


def cancel_emailed_links(tx: Transaction, user: User) -> None:
    """Reset and reauthentication links were sent to an address that the user may have lost."""
    for purpose in ("password", users.CONFIRM):
        for link in list(tx.find(Link, "user", user.username, purpose)):
            if not link.created_by:
                tx.delete(link)


def choose_public(
    tx: Transaction, origin: Origin, username: str, address: str | None, now: datetime
) -> None:
    """Set the public email address, or clear it with None. Raises NotFound, Invalid."""
    user = users.find(tx, username)
    if address is not None and not _find(user, address).verified:
        raise Invalid({"email": "verify the address first"})
    _choose(tx, origin, user, address, "public", now)


def _choose(
    tx: Transaction, origin: Origin, user: User, address: str | None, flag: str, now: datetime
) -> None:
    before = next((email for email in user.emails if getattr(email, flag)), None)
    chosen = tuple(
        msgspec.structs.replace(email, **{flag: email.address == address}) for email in user.emails
    )
    _put(tx, user, chosen, now)
    params: audit.Params = {
        "old_email": audit_params.email(before.address) if before else None,
        "new_email": audit_params.email(address) if address else None,
    }
    audit.record(tx, origin, f"email.{flag}", params, now, user=user.username)


def _find(user: User, address: str) -> Email:
    for email in user.emails:
        if email.address == address:
            return email
    raise NotFound


def _change(tx: Transaction, user: User, address: str, now: datetime, **fields: bool) -> User:
    _find(user, address)
    return _put(
        tx,
        user,
        tuple(
            msgspec.structs.replace(email, **fields) if email.address == address else email
            for email in user.emails
        ),
        now,
    )


def _put(tx: Transaction, user: User, emails: tuple[Email, ...], now: datetime) -> User:
    changed = msgspec.structs.replace(user, emails=emails, updated_at=now)
    address_matches.record(tx, user)
    tx.put(changed)
    address_matches.record(tx, changed)
    return changed
