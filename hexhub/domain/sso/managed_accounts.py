"""Derives an account from what SCIM and SSO last reported about its user.

Events store facts. `derive` turns them into the account's email address, groups and permitted ways
to sign in, and `sync` applies the result. `group_roles` combines the groups with manual roles.
Every SCIM write of a user applies all facts, not the difference.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.accounts import address_matches, emails, suspension, users
from hexhub.domain.core import suspension_state, validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.sso import group_roles
from hexhub.schema import Identity, ReportedAddresses, ScimAccount, User, UserGroups

SOURCE = "addresses"
"""A `UserGroups` row without groups, which older members leave unchanged."""


@dataclass(frozen=True, slots=True)
class Facts:
    """All that is stored about a user. An account is managed if SSO or SCIM is linked to it."""

    user: User
    is_managed: bool
    addresses: ReportedAddresses
    groups: Collection[str]
    has_lapsed: bool
    """Whether the provider rejected the user after the last sign-in."""
    taken: Collection[str] = ()
    """Those of the reported addresses and the primary one that another account has verified."""


@dataclass(frozen=True, slots=True)
class Account:
    address: str | None
    """The mailbox that the directory assigns to the user, if it reports one."""
    is_admitted: bool
    """Whether the user meets the required group."""
    reset_refusal: str | None
    """Why the user cannot get a password by email. Existing passwords are not affected."""


def admits(required_group: str | None, groups: Collection[str]) -> bool:
    """Whether a user with these groups, from both sources, may sign in with SSO."""
    return required_group is None or required_group in groups


def derive(facts: Facts, required_group: str | None = None) -> Account:
    """A password reset proves only access to a mailbox, so it needs all that SSO would check."""
    if not facts.is_managed:
        return Account(None, True, "the account is suspended" if facts.user.disabled else None)
    reported = facts.addresses
    address = reported.scim or (reported.sso if reported.sso_verified else None)
    is_admitted = admits(required_group, facts.groups)
    primary = facts.user.primary and facts.user.primary.address
    refusals = {
        "the account is suspended": facts.user.disabled,
        "the user is not known to be in the required group": not is_admitted,
        "the provider rejected the user at a re-check": facts.has_lapsed,
        "another account has its email address": (address or primary) in facts.taken,
        "the provider reports another, unverified email address": (
            address is None and reported.sso not in (None, primary)
        ),
    }
    return Account(address, is_admitted, next((why for why, on in refusals.items() if on), None))


def load(view: View, user: User) -> Facts:
    """Return the facts about a user."""
    identity = next(view.find(Identity, "user", user.username), None)
    match = next(view.find(ScimAccount, "user", user.username), None)
    addresses = _addresses(view, user.username)
    known = filter(None, (addresses.scim, addresses.sso, user.primary and user.primary.address))
    others = (each for each in map(str, known) if each not in user.verified_addresses)
    return Facts(
        user,
        is_managed=identity is not None or match is not None,
        addresses=addresses,
        groups=group_roles.groups_of_user(view, user.username),
        has_lapsed=identity is not None and identity.lapsed_at is not None,
        taken={each for each in others if users.find_by_address(view, each)},
    )


def _addresses(view: View, username: str) -> ReportedAddresses:
    row = view.get(UserGroups, username, SOURCE)
    return (row and row.addresses) or ReportedAddresses()


def _store(tx: Transaction, username: str, addresses: ReportedAddresses, now: datetime) -> None:
    before = _addresses(tx, username)
    if (addresses.scim, addresses.sso) != (before.scim, before.sso):
        emails.cancel_emailed_links(tx, users.find(tx, username))
    if addresses != before:
        tx.put(UserGroups(username=username, source=SOURCE, addresses=addresses, changed_at=now))


def _normalize(address: str | None) -> str | None:
    address = (address or "").strip().lower()
    return None if validation.address(address) else address


def record_scim_address(
    tx: Transaction, origin: Origin, username: str, address: str | None, now: datetime
) -> None:
    """Store and apply the email address of the account's SCIM user."""
    _store(tx, username, replace(_addresses(tx, username), scim=_normalize(address)), now)
    sync(tx, origin, username, now)


def record_sso_address(
    tx: Transaction, origin: Origin, username: str, address: str, now: datetime, *, verified: bool
) -> None:
    """Store and apply an `email` claim. A refreshed token often has none, which changes nothing."""
    if claimed := _normalize(address):
        reported = replace(_addresses(tx, username), sso=claimed, sso_verified=verified)
        _store(tx, username, reported, now)
    sync(tx, origin, username, now)


def forget_sso_address(tx: Transaction, username: str, now: datetime) -> None:
    """Discard the claim of an identity that was unlinked."""
    _store(tx, username, replace(_addresses(tx, username), sso=None, sso_verified=False), now)


def forget_addresses(tx: Transaction, username: str, now: datetime) -> None:
    """Discard the reports of a directory that no longer describes the user."""
    _store(tx, username, ReportedAddresses(applied=_addresses(tx, username).applied), now)


def needs_scim_address(view: View, username: str, address: str | None) -> bool:
    """Whether `record_scim_address` has work to do, as after an earlier release's changes."""
    reported = _addresses(view, username)
    return reported.scim != _normalize(address) or reported.scim not in (None, reported.applied)


def sync(tx: Transaction, origin: Origin, username: str, now: datetime) -> None:
    """Replace the address that the directory assigned before with the current one.

    Addresses that the user added remain. While another account holds the new address, the change
    stays pending.
    """
    facts = load(tx, users.find(tx, username))
    user, wanted, former = facts.user, derive(facts).address, facts.addresses.applied
    if wanted is None or user.disabled:
        return
    own = {email.address for email in user.emails}
    # Before its first report, only an account without a password is known to be the directory's.
    is_first = former is None and user.password_hash is None and wanted not in own
    if is_first and user.emails and user.emails[0].primary:
        former = user.emails[0].address  # the account was created with it
    follows = is_first or former in own or wanted in own
    if follows and (former != wanted or wanted not in user.verified_addresses):
        if not release(tx, origin, wanted, now, but=user.username):
            return
        emails.assign(tx, origin, user.username, wanted, former, now)
    _store(tx, user.username, replace(facts.addresses, applied=wanted), now)


def resume(tx: Transaction, origin: Origin, username: str, now: datetime) -> User:
    """Resume an account, and apply the address that the directory reported meanwhile."""
    user = suspension.resume(tx, origin, username, now)
    address_matches.record(tx, user)
    sync(tx, origin, user.username, now)
    return users.find(tx, user.username)


def release(tx: Transaction, origin: Origin, address: str, now: datetime, *, but: str = "") -> bool:
    """Free an address that the directory took from another account. Returns whether it is free."""
    holder = users.find_by_address(tx, address)
    if holder is None or holder.username == but:
        return True
    facts = load(tx, holder)
    has_left, address = (
        suspension_state.SCIM in suspension_state.sources(tx, holder),
        address.lower(),
    )
    if not has_left and derive(facts).address in (None, address):
        return False
    emails.unverify(tx, origin, holder, address, now)
    if not has_left:  # its next synchronization replaces the address
        _store(tx, holder.username, replace(facts.addresses, applied=address), now)
    return True
