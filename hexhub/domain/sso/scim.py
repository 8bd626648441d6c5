"""SCIM provisioning: the directory's users and groups, and the accounts that they manage.

An account matches the SCIM user whose `externalId` equals the claim HEXHUB_OIDC_SCIM_CLAIM,
recorded at each sign-in and re-check. Usernames and email addresses are reassigned, so they never
establish a match. An address only suspends (`address_matches`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from itertools import islice
from typing import Literal, TypeAlias, TypeVar

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import address_matches, suspension, users
from hexhub.domain.core import scim_token, suspension_state, validation
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.domain.core.budget import Budget
from hexhub.domain.sso import (
    deleted_accounts,
    group_roles,
    identities,
    managed_accounts,
    providers,
    removed_groups,
)
from hexhub.domain.sso.groups_claim import Groups
from hexhub.errors import Invalid, NotFound, StateConflict
from hexhub.schema import (
    Account,
    Identity,
    ScimAccount,
    ScimGroup,
    ScimMember,
    ScimUser,
    User,
    UserGroups,
    digest,
)

R = TypeVar("R", ScimUser, ScimGroup)
MemberChange: TypeAlias = Literal["add", "remove", "rename", "dissolve"]
"""`dissolve` removes a member of a deleted group, which the user's next ID token can restore."""
Provenance: TypeAlias = Literal["current", "replaced", "unknown"]
"""The provider of a membership. An unknown one's counts (domain/sso/unattributed_groups.py)."""

GROUPS_MAX = group_roles.GROUPS_MAX // 3
"""The limit per user. Each group contributes up to three names for mappings."""

REUSE_WINDOW = timedelta(days=7)
"""A new `externalId` this soon after a reactivation is a newcomer's, and not a correction."""


class Outdated(StateConflict):
    """The row was changed concurrently."""


def claim_of(issuer: str, value: str) -> str:
    """Return the key of the `ScimAccount` for a claim value."""
    return identities.id_of(issuer, value)


def _matches(view: View, urls: Iterable[str], value: str | None) -> list[ScimAccount]:
    found = (view.get(ScimAccount, claim_of(url, value)) for url in urls if value)
    return list(filter(None, found))


def matches(view: View, urls: Iterable[str], row: ScimUser) -> list[ScimAccount]:
    """Return the accounts that match a SCIM user under these issuer URLs."""
    return _matches(view, urls, row.external_id)


def _match(view: View, issuer: str, value: str | None) -> ScimAccount | None:
    return next(iter(_matches(view, providers.urls(view, issuer), value)), None)


def earlier_issuer(view: View, issuer: str, subject: str | None, claim: str | None) -> str | None:
    """Return the undecided URL under which a user is known who is unknown under this issuer."""
    if _match(view, issuer, claim) or (subject and identities.find(view, issuer, subject)):
        return None
    for url in providers.undecided(view, issuer):
        if _matches(view, [url], claim) or (subject and identities.find(view, url, subject)):
            return url
    return None


def find_user(view: View, id: str) -> ScimUser:
    """Return a SCIM user by ID. Raises NotFound."""
    row = view.get(ScimUser, id)
    if row is None:
        raise NotFound(f"there is no user {id}")
    return row


def find_group(view: View, id: str) -> ScimGroup:
    """Return a SCIM group by ID. Raises NotFound."""
    row = view.get(ScimGroup, id)
    if row is None:
        raise NotFound(f"there is no group {id}")
    return row


def look_up(view: View, record: type[R], index: str, value: str) -> list[R]:
    """Return the SCIM users or groups whose `index` (`name`, `external`, `id`) has `value`."""
    if index == "id":
        row = view.get(record, value)
        return [] if row is None else [row]
    return list(view.find(record, index, digest(value.casefold() if index == "name" else value)))


def members(view: View, issuer: str, group: str, after: str, count: int) -> dict[str, Provenance]:
    """Return up to `count` member IDs after `after`, each with its membership's provenance."""
    rows = islice(view.scan(ScimMember, group, after=(group, after) if after else None), count)
    replaced = providers.replaced(view, issuer)
    return {row.user: provenance(view, issuer, row) if replaced else "current" for row in rows}


def provenance(view: View, issuer: str, member: ScimMember) -> Provenance:
    """Determine which provider reported a membership.

    A new directory often adopts the SCIM users of a replaced one, but not their memberships. A
    user's match with the current provider is therefore no evidence.
    """
    if member.issuer == issuer or not (replaced := providers.replaced(view, issuer)):
        return "current"
    reporter = member.issuer or _only_match(view, issuer, member.user, replaced)
    if reporter is None:
        return "unknown"
    return "replaced" if reporter in replaced else "current"


def _only_match(view: View, issuer: str, id: str, earlier: Sequence[str]) -> str | None:
    """Return the earlier URL under which a SCIM user has an account, unless `issuer` has one."""
    row = view.get(ScimUser, id) if earlier else None
    if row is None or account_of(view, issuer, row):
        return None
    return next((url for url in earlier if matches(view, [url], row)), None)


def _attribute_memberships(tx: Transaction, issuer: str, id: str) -> None:
    """Name the provider of memberships from before 0.6.0, while the user's match still shows it."""
    others = providers.replaced(tx, issuer) + providers.undecided(tx, issuer)
    if earlier := _only_match(tx, issuer, id, others):
        for member in list(tx.find(ScimMember, "user", id)):
            if member.issuer is None:
                tx.put(msgspec.structs.replace(member, issuer=earlier))


def existing_users(view: View, ids: Iterable[str]) -> list[str]:
    """Return the IDs that belong to a SCIM user."""
    return [id for id in ids if view.get(ScimUser, id) is not None]


def create_user(
    tx: Transaction, origin: Origin, issuer: str, row: ScimUser, now: datetime
) -> ScimUser:
    """Store a new SCIM user, or reactivate the one with its `externalId`. Raises StateConflict.

    A directory searches by login, so it does not find a rehire who has a new one.
    """
    earlier = look_up(tx, ScimUser, "external", row.external_id) if row.external_id else []
    for before in earlier:
        if row.is_active and not before.is_active and before.named != row.named:
            row = msgspec.structs.replace(
                row, id=before.id, version=before.version, created_at=before.created_at
            )
            # The directory considers the user new, and would never remove the earlier groups.
            for member in list(tx.find(ScimMember, "user", row.id)):
                tx.delete(member)
            for username in accounts(tx, issuer, [row.id]):
                group_roles.withdraw_claims(tx, username, (), now, lasting=False)
    return put_user(tx, origin, issuer, row, now)


def put_user(
    tx: Transaction, origin: Origin, issuer: str, row: ScimUser, now: datetime
) -> ScimUser:
    """Store a SCIM user and update the matching account.

    `row.version` is the version that was modified, or 0 for a new user. Raises StateConflict if the
    name or `externalId` is taken, or after a concurrent change.
    """
    before = tx.get(ScimUser, row.id)
    if (before.version if before else 0) != row.version:
        raise Outdated
    others = look_up(tx, ScimUser, "name", row.user_name)
    others += look_up(tx, ScimUser, "external", row.external_id) if row.external_id else []
    if any(other.id != row.id for other in others):
        raise StateConflict("another user has this userName or externalId")
    _attribute_memberships(tx, issuer, row.id)
    row = msgspec.structs.replace(row, version=row.version + 1, updated_at=now)
    if before is not None:
        before = _with_current_match(tx, before)
        row = _inherit_matches(tx, issuer, before, row, now)
    tx.put(row)
    former = None
    if before is not None and before.external_id not in (None, row.external_id):
        _change_external_id(tx, origin, issuer, before, row, now)
        former = account_of(tx, issuer, before)
    found = _require_accounts(tx, issuer, row)
    _apply_to_address_match(tx, origin, issuer, row, row.is_active, now)
    has_account = found or address_matches.account_of(tx, find_user(tx, row.id))
    if not found and row.is_active and row.external_id is not None:
        providers.register(tx, issuer)
        if not (
            has_account or deleted_accounts.find(tx, issuer, None, row.external_id, row.mailbox)
        ):
            found = _create_account(tx, origin, claim_of(issuer, row.external_id), row, now)
    for account in found:
        sync_account(tx, origin, issuer, account, row, now)
    if former and not found and not (stored := find_user(tx, row.id)).address_match:
        # If an administrator resumes that account, the directory must still suspend it.
        tx.put(msgspec.structs.replace(stored, address_match=former.username))
    address_matches.record(tx, holder_of(tx, row))
    return row


def delete_user(tx: Transaction, origin: Origin, issuer: str, id: str, now: datetime) -> None:
    """Delete a SCIM user and suspend the matching accounts. Raises NotFound."""
    row = _with_current_match(tx, find_user(tx, id))
    tx.delete(row)
    for member in list(tx.find(ScimMember, "user", id)):
        tx.delete(member)
    _deprovision(tx, origin, issuer, row, now)
    _apply_to_address_match(tx, origin, issuer, row, False, now)


def _with_current_match(tx: Transaction, row: ScimUser) -> ScimUser:
    """An earlier release recorded no match, and a resumed account may belong to a new SCIM user."""
    address_matches.record(tx, address_matches.account_of(tx, row) or holder_of(tx, row))
    return find_user(tx, row.id)


def _is_newcomer(before: ScimUser, row: ScimUser, now: datetime) -> bool:
    """Okta reactivates a leaver for a newcomer with the same login, and then replaces the ID."""
    is_recent = before.reactivated_at is not None and now - before.reactivated_at < REUSE_WINDOW
    return before.external_id not in (None, row.external_id) and (is_recent or not before.is_active)


def _inherit_matches(
    view: View, issuer: str, before: ScimUser, row: ScimUser, now: datetime
) -> ScimUser:
    """`sync_account` records the exact match again."""
    match, at = before.address_match, before.reactivated_at
    if _is_newcomer(before, row, now):
        match = at = None
    elif address_matches.was_mistaken(view, before, row):
        match = None
    elif row.is_active and not before.is_active:
        # A user who was provisioned as inactive has not left.
        at = (
            now
            if match or account_of(view, issuer, row) or suspended_by_address(view, issuer, row)
            else None
        )
    return msgspec.structs.replace(
        row,
        address_match=match,
        exact_match=None,
        reactivated_at=at,
    )


def _claims(urls: Iterable[str], row: ScimUser) -> list[str]:
    return [claim_of(url, row.external_id) for url in urls if row.external_id]


def _sources(view: View, issuer: str, row: ScimUser) -> list[str]:
    """Return the suspension sources of a match by address, starting with the one to add.

    The `externalId` identifies the user: a returning user can have a new ID, and Okta gives a
    newcomer an old one.
    """
    claims = _claims(providers.urls(view, issuer), row)
    return [suspension_state.DIRECTORY_USER + each for each in (*claims, digest(row.id))]


def suspended_by_address(view: View, issuer: str, row: ScimUser) -> list[User]:
    """Return the accounts that this directory user has suspended without an exact match."""
    return address_matches.find(view, User, "directory_sources", _sources(view, issuer, row))


def _apply_to_address_match(
    tx: Transaction, origin: Origin, issuer: str, row: ScimUser, on: bool, now: datetime
) -> None:
    sources = _sources(tx, issuer, row)
    for user in suspended_by_address(tx, issuer, row) if on else ():
        _set_active(tx, origin, user.username, True, now, sources)
        address_matches.assign(tx, row.id, user.username, is_exact=False)
    if on:
        return
    match, is_suspended = decide_address_match(tx, issuer, row, active_claims(tx, issuer))
    if match and is_suspended:
        _set_active(tx, origin, match.username, False, now, sources)
    elif match:
        withheld = sorted({*match.deprovisioned_by, sources[0]})
        tx.put(msgspec.structs.replace(match, deprovisioned_by=tuple(withheld)))


def decide_address_match(
    view: View, issuer: str, row: ScimUser, active: Iterable[str]
) -> tuple[User | None, bool]:
    """Return the account that a deactivation reaches by address, and whether it is suspended.

    An address is too little evidence to suspend the last administrator. `active` is the result of
    `active_claims`, which a report computes once.
    """
    match = address_matches.account_of(view, row)
    if match is None or _has_exact_match(view, issuer, row, match, active):
        return None, False
    return match, not users.is_last_administrator(view, match)


def active_claims(view: View, issuer: str) -> Iterator[str]:
    """Yield the claims of all active SCIM users. A claim's digest does not lead to its user."""
    urls = providers.urls(view, issuer)
    for row in view.scan(ScimUser):
        yield from _claims(urls, row) if row.is_active else ()


def _has_exact_match(
    view: View, issuer: str, leaving: ScimUser, user: User, active: Iterable[str]
) -> bool:
    claims = {each.claim for each in view.find(ScimAccount, "user", user.username)}
    urls = providers.urls(view, issuer)
    # A new directory may delete the users of a replaced one, although they have not left.
    own = _claims([*urls, *providers.replaced(view, issuer)], leaving)
    return bool(claims) and not (claims.isdisjoint(own) and claims.isdisjoint(active))


def needs_migration(view: View, issuer: str, row: ScimUser) -> bool:
    """Whether a suspension by 0.8.0 lacks its match, or is outranked by an exact one."""
    if row.is_active:
        account = account_of(view, issuer, row)
        return account is not None and bool(users.find(view, account.username).directory_sources)
    return not row.address_match and bool(suspended_by_address(view, issuer, row))


def migrate_suspensions(tx: Transaction, issuer: str, ids: Sequence[str], now: datetime) -> int:
    """Migrate one batch of these SCIM users. Returns how many are done."""
    done = 0
    for id in Budget(tx).take(ids):
        done += 1
        if (row := tx.get(ScimUser, id)) is None or not needs_migration(tx, issuer, row):
            continue
        if row.is_active and (account := account_of(tx, issuer, row)):
            with suppress(Invalid):  # the token's creator needs an administrator
                sync_account(tx, scim_token.ORIGIN, issuer, account, row, now)
        else:
            username = suspended_by_address(tx, issuer, row)[0].username
            tx.put(msgspec.structs.replace(row, address_match=username))
    return done


def sync_account(
    tx: Transaction, origin: Origin, issuer: str, account: ScimAccount, row: ScimUser, now: datetime
) -> None:
    """Apply all that the directory has said about a user, whichever part has changed."""
    user = tx.get(User, account.username)
    outranked = user.directory_sources if user else ()
    _set_active(
        tx, origin, account.username, row.is_active, now, (suspension_state.SCIM, *outranked)
    )
    address_matches.assign(tx, row.id, account.username, is_exact=True)
    set_groups(tx, issuer, row.id, account.username, now)
    managed_accounts.record_scim_address(tx, origin, account.username, row.address, now)


def _change_external_id(
    tx: Transaction, origin: Origin, issuer: str, before: ScimUser, row: ScimUser, now: datetime
) -> None:
    """Handle a new `externalId`. An account without an SSO link follows its SCIM user."""
    if is_newcomer := _is_newcomer(before, row, now):
        _apply_to_address_match(tx, origin, issuer, before, False, now)
    account = account_of(tx, issuer, before)
    if account is not None and row.external_id is not None:
        claim = claim_of(issuer, row.external_id)
        target = _match(tx, issuer, row.external_id)
        if target is not None and target.username == account.username:
            tx.delete(account)
            return
        if is_newcomer and row.is_active:
            for member in list(tx.find(ScimMember, "user", row.id)):
                tx.delete(member)
        elif target is None and identities.of_user(tx, account.username) is None:
            tx.delete(account)
            tx.put(msgspec.structs.replace(account, claim=claim))
            return
    _deprovision(tx, origin, issuer, before, now)


def _deprovision(
    tx: Transaction, origin: Origin, issuer: str, row: ScimUser, now: datetime
) -> None:
    """Suspend the account of a SCIM user and remove its groups."""
    for account in _require_accounts(tx, issuer, row):
        deprovision_account(tx, origin, account, now)


def deprovision_account(
    tx: Transaction, origin: Origin, account: ScimAccount, now: datetime
) -> None:
    """Suspend an account whose SCIM user no longer exists, and remove its groups."""
    # Groups first, so that the suspension does not offboard from their organizations again.
    group_roles.withdraw_all(tx, account.username, now)
    _set_active(tx, origin, account.username, False, now)
    managed_accounts.forget_addresses(tx, account.username, now)


def _create_account(
    tx: Transaction, origin: Origin, claim: str, row: ScimUser, now: datetime
) -> list[ScimAccount]:
    """Create an account to link at the first sign-in, unless the name or email is unavailable."""
    username = identities.username_from(row.user_name)
    address = row.mailbox
    if address is not None and validation.address(address) is None:
        managed_accounts.release(tx, origin, address, now)
    name = row.attributes.get("displayName") or row.attributes.get("name", {}).get("formatted")
    if name is None or validation.full_name(name) is not None:
        name = None
    try:
        user = users.create(tx, origin, username, address, None, now, verified=True, full_name=name)
    except Invalid:
        return []
    account = ScimAccount(claim=claim, username=user.username)
    tx.put(account)
    return [account]


def holder_of(view: View, row: ScimUser) -> User | None:
    """Return the account that has verified a SCIM user's address."""
    address = (row.mailbox or "").strip()
    return users.find_by_address(view, address) if address else None


def _set_active(
    tx: Transaction,
    origin: Origin,
    username: str,
    on: bool,
    now: datetime,
    sources: Sequence[str] = (suspension_state.SCIM,),
) -> None:
    """Lift the suspensions of all these sources, or add that of the first."""
    if (user := tx.get(User, username)) is None:
        return
    withheld = set(user.deprovisioned_by)
    if on:
        _reject_own_reactivation(tx, origin, user)
        if withheld.intersection(sources):
            tx.put(
                msgspec.structs.replace(user, deprovisioned_by=(*sorted(withheld - {*sources}),))
            )
        for source in sources:
            suspension.lift(tx, origin, username, source, now)
    else:
        suspension.add(tx, origin, username, sources[0], now)


def _reject_own_reactivation(view: View, origin: Origin, user: User) -> None:
    """A deprovisioned administrator may have kept the token that they generated."""
    token = scim_token.current(view) if origin.credential == scim_token.CREDENTIAL else None
    if token is None or token.created_by != Account.format_user(user.username):
        return
    if suspension_state.SCIM in suspension_state.labels(suspension_state.sources(view, user)):
        problem = (
            f"the SCIM token cannot reactivate {user.username}, who generated it; "
            f"replace the token, or run hexhub user resume {user.username}"
        )
        raise Invalid({"active": problem})


def accounts(view: View, issuer: str, ids: Iterable[str]) -> list[str]:
    """Return the usernames of the accounts that match these SCIM users."""
    rows = [view.get(ScimUser, id) for id in ids]
    urls = providers.urls(view, issuer)
    return [each.username for row in rows if row for each in _matches(view, urls, row.external_id)]


def account_of(view: View, issuer: str, row: ScimUser) -> ScimAccount | None:
    """Return the account that matches a SCIM user."""
    return _match(view, issuer, row.external_id)


def _require_accounts(view: View, issuer: str, row: ScimUser) -> list[ScimAccount]:
    """Return the accounts that a request affects. Raises IssuerChanged.

    A user who signed in after a move, and before the operator confirmed it, can have two.
    """
    found = _matches(view, providers.urls(view, issuer), row.external_id)
    if not found and (earlier := earlier_issuer(view, issuer, None, row.external_id)):
        raise providers.IssuerChanged(earlier)
    return found


def sync_addresses(tx: Transaction, issuer: str, ids: Sequence[str], now: datetime) -> int:
    """Apply the addresses of one batch of these SCIM users. Returns how many are done."""
    done = 0
    for id in Budget(tx).take(ids):
        done += 1
        if (row := tx.get(ScimUser, id)) and (account := account_of(tx, issuer, row)):
            origin, address = scim_token.ORIGIN, row.address
            managed_accounts.record_scim_address(tx, origin, account.username, address, now)
    return done


def has_outdated_address(view: View, issuer: str, row: ScimUser) -> bool:
    """Whether an active SCIM user's address has yet to reach the account."""
    account = account_of(view, issuer, row) if row.is_active else None
    return account is not None and managed_accounts.needs_scim_address(
        view, account.username, row.address
    )


# Groups


def set_groups(
    tx: Transaction,
    issuer: str,
    user: str,
    username: str,
    now: datetime,
    changed: ScimGroup | None = None,
) -> list[str]:
    """Apply the groups of a SCIM user to an account. Returns organizations without a free seat.

    `changed` is a group that is being renamed.
    """
    names = group_names(tx, issuer, user, changed)
    return group_roles.apply(tx, username, names, group_roles.SCIM, now, issuer=issuer)


def group_names(
    view: View,
    issuer: str,
    user: str,
    changed: ScimGroup | None = None,
    *,
    without: Collection[ScimMember] = (),
) -> tuple[str, ...]:
    """Return the display name, external ID and ID of each group of a SCIM user."""
    names: list[str | None] = []
    for row in view.find(ScimMember, "user", user):
        group = changed if changed and changed.id == row.group else view.get(ScimGroup, row.group)
        if group is not None and row not in without and provenance(view, issuer, row) != "replaced":
            names += (group.display_name, group.external_id, group.id)
    return tuple(name.strip() for name in names if name is not None)


def put_group(tx: Transaction, row: ScimGroup, now: datetime) -> ScimGroup:
    """Store a group without changing its members. Raises Outdated."""
    before = tx.get(ScimGroup, row.id)
    if (before.version if before else 0) != row.version:
        raise Outdated
    row = msgspec.structs.replace(row, version=row.version + 1, updated_at=now)
    tx.put(row)
    return row


def change_members(
    tx: Transaction,
    ids: Sequence[str],
    issuer: str,
    group: ScimGroup,
    change: MemberChange,
    now: datetime,
) -> dict[str, dict[str, list[str]]]:
    """Apply a change to one batch of these SCIM users. Raises NotFound, Invalid, IssuerChanged.

    Returns, for each ID that is done, the organizations without a free seat by username.
    """
    find_group(tx, group.id)
    return {id: _change_member(tx, id, issuer, group, change, now) for id in Budget(tx).take(ids)}


def _change_member(
    tx: Transaction, id: str, issuer: str, group: ScimGroup, change: MemberChange, now: datetime
) -> dict[str, list[str]]:
    user, member = tx.get(ScimUser, id), tx.get(ScimMember, group.id, id)
    if member is not None:
        reporter = provenance(tx, issuer, member)
        if reporter == "replaced":
            tx.delete(member)
            member = None
        elif reporter == "unknown" and change == "add":
            tx.put(msgspec.structs.replace(member, issuer=issuer))
    if user is None or (member is not None) == (change == "add"):
        return {}
    usernames = [account.username for account in _require_accounts(tx, issuer, user)]
    if member is None:
        if sum(1 for _ in tx.find(ScimMember, "user", id)) >= GROUPS_MAX:
            raise Invalid({"members": f"{id} is in {GROUPS_MAX} groups already"})
        tx.put(ScimMember(group=group.id, user=id, issuer=issuer))
    elif change != "rename":
        tx.delete(member)
        for username in usernames:
            remaining = group_names(tx, issuer, id)
            group_roles.withdraw_claims(tx, username, remaining, now, lasting=change == "remove")
    renamed = group if change == "rename" else None
    return {username: set_groups(tx, issuer, id, username, now, renamed) for username in usernames}


def delete_group(tx: Transaction, id: str) -> None:
    """Delete an empty group. Raises NotFound."""
    tx.delete(find_group(tx, id))


# Signing in


def pending_account(view: View, issuer: str, claim: str) -> ScimAccount | None:
    """Return the account that SCIM created for a user who has not signed in yet."""
    account = _match(view, issuer, claim)
    if (
        account is None
        or account.unlinked
        or identities.of_user(view, account.username) is not None
    ):
        return None
    return account


def groups_of(
    view: View, issuer: str, subject: str, claim: str, signed_in_as: str | None = None
) -> tuple[str, ...]:
    """Return the SCIM groups of a user who signs in, whether or not an account matches yet."""
    identity = identities.find(view, issuer, subject)
    person = find_by_claim(view, issuer, claim, identity.username if identity else signed_in_as)
    if person is not None:
        return group_names(view, issuer, person.id)
    if identity is None or (claim and _unattributed_source(view, issuer, identity.username)):
        return ()
    return group_roles.scim_groups(view, identity.username)


def _unattributed_source(view: View, issuer: str, username: str) -> str | None:
    """For an account that no SCIM user matches: the replaced provider of its SCIM groups.

    Releases before 0.6.0 recorded no provider, and retained the groups when a user linked again.
    """
    row = view.get(UserGroups, username, group_roles.SCIM)
    if row is None or row.issuer is not None:
        return None
    return next(iter(providers.replaced(view, issuer)), None)


def claims_at_sign_in(
    view: View, issuer: str, subject: str, claim: str, groups: Groups, now: datetime
) -> Groups:
    """Return the claimed groups of a user who signs in, without those that SCIM has removed."""
    owner = identities.find(view, issuer, subject) or pending_account(view, issuer, claim)
    if owner is None or groups.names is None:
        return groups
    return Groups(removed_groups.exclude_from(view, owner.username, groups.names, now))


def link(
    tx: Transaction,
    origin: Origin,
    issuer: str,
    subject: str,
    claim: str,
    name: str,
    now: datetime,
) -> Identity | None:
    """Link the account that SCIM created, at the first sign-in."""
    account = pending_account(tx, issuer, claim)
    if account is None:
        return None
    return identities.link(tx, origin, account.username, issuer, subject, name, now)


def record_claim(tx: Transaction, issuer: str, claim: str, username: str, now: datetime) -> None:
    """Record the SCIM claim of an account, and apply the state of the matching SCIM user."""
    if not claim:
        return
    before, person = _match(tx, issuer, claim), find_by_claim(tx, issuer, claim, username)
    if person is not None:
        _attribute_memberships(tx, issuer, person.id)
    elif earlier := _unattributed_source(tx, issuer, username):
        group_roles.attribute(tx, username, group_roles.SCIM, earlier)
        group_roles.sync_roles(tx, username, now)
    wanted = before.claim if before else claim_of(issuer, claim)
    if before is not None and before.username == username:
        if before.unlinked:
            tx.put(msgspec.structs.replace(before, unlinked=False))
        return
    if person is not None and before is not None:
        # The SCIM user moves to this account, so nothing would deprovision the previous one.
        if identities.of_user(tx, before.username) is None:
            _set_active(tx, OPERATOR, before.username, False, now)
        group_roles.apply(tx, before.username, (), group_roles.SCIM, now)
        managed_accounts.record_scim_address(tx, OPERATOR, before.username, None, now)
    if person is None and look_up(tx, ScimUser, "external", claim):
        return  # The SCIM user is another account's, from a replaced provider.
    account = ScimAccount(claim=wanted, username=username)
    tx.put(account)
    if person is None:
        return  # Earlier matches remain: a new claim must not take the account away from SCIM.
    sync_account(tx, OPERATOR, issuer, account, person, now)
    for former in list(tx.find(ScimAccount, "user", username)):
        if former.claim != wanted and not former.unlinked:
            tx.delete(former)


def find_by_claim(view: View, issuer: str, claim: str, username: str | None) -> ScimUser | None:
    """Return the SCIM user whose `externalId` equals the claim of the account `username`.

    A new provider may give a stranger the claim that another account had at the replaced one.
    """
    earlier = _matches(view, providers.replaced(view, issuer), claim)
    is_anothers = earlier and all(each.username != username for each in earlier)
    if is_anothers and _match(view, issuer, claim) is None:
        return None
    return next(iter(look_up(view, ScimUser, "external", claim)), None) if claim else None
