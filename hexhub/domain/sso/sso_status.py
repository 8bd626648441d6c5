"""Finds the accounts that SSO re-checks or SCIM would fail to deprovision."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from datetime import datetime

from cluster import View
from hexhub.domain.accounts import address_matches, sso_confirmation, users
from hexhub.domain.core import encryption, scim_token
from hexhub.domain.core.typed_names import abbreviate
from hexhub.domain.operations.secret_rotation import REFRESH_TOKEN
from hexhub.domain.sso import (
    deleted_accounts,
    group_roles,
    managed_accounts,
    providers,
    scim,
    stale_access,
    unattributed_groups,
)
from hexhub.domain.sso.rechecks import NO_CLAIM, awaits_takeover
from hexhub.domain.sso.requirement import OFF, format_duration, personal_keys, select_affected
from hexhub.schema import Identity, ScimAccount, ScimUser, SsoExemption, User, UserGroups


@dataclass(frozen=True, slots=True)
class Entry:
    """An account or SCIM user, and why it is listed."""

    name: str
    reason: str


@dataclass(frozen=True, slots=True)
class UnconfirmedAccount(Entry):
    """An account that the SSO requirement blocks, or would block, unless its user signs in."""

    keys: list[str]
    blocked_at: datetime | None
    is_blocked: bool


@dataclass(frozen=True, slots=True)
class Status:
    """The gaps in automatic deprovisioning."""

    unchecked_users: list[Entry]
    unmatched_scim_users: list[Entry]
    detached_accounts: list[Entry]
    restricted_accounts: list[Entry] = field(default_factory=list)
    """Accounts with a password that SSO would refuse, or with an address that is not current."""
    earlier_issuers: list[Entry] = field(default_factory=list)
    unattributed_groups: list[Entry] = field(default_factory=list)
    uncontrolled_accounts: list[Entry] = field(default_factory=list)
    """Active accounts that match no SCIM user."""
    deprovisioned_administrators: list[Entry] = field(default_factory=list)
    """Accounts that SCIM left active, because each was the hub's last administrator."""
    suspended_deleted_accounts: list[Entry] = field(default_factory=list)
    address_conflicts: list[Entry] = field(default_factory=list)
    """SCIM users whose deactivation would miss the account that has their address."""
    unmanaged_accounts: list[Entry] = field(default_factory=list)
    """Active accounts whose access neither SCIM, a re-check nor the SSO requirement would end."""
    exempt_accounts: list[Entry] = field(default_factory=list)
    unconfirmed_accounts: list[UnconfirmedAccount] = field(default_factory=list)
    stopped_publishers: list[Entry] = field(default_factory=list)
    requirement: str = OFF
    first_period_ended: bool = False
    requirement_problem: str | None = None


def status(
    view: View,
    issuer: str,
    root: bytes,
    now: datetime,
    *,
    rechecks: bool,
    required_group: str | None = None,
) -> Status:
    """Report the users whom SSO re-checks or SCIM would fail to deprovision.

    This reads whole tables, so call it on a thread.
    """
    exact, by_address = _scim_control(view, issuer)
    has_scim_token = scim_token.current(view) is not None
    by_address = by_address if has_scim_token else {}  # no deactivation can arrive
    uncontrolled, administrators = _uncontrolled(view, issuer, exact, by_address)
    unchecked = _by_name(_unchecked(view, issuer, root, now)) if rechecks else []
    unrenewed = dict(_unrenewed(view, unchecked if rechecks else None))
    # Users with a failing re-check have their own list.
    covered = {each.name for each in unchecked}
    if has_scim_token:
        covered.update(exact, by_address)
    covered.update(name for name in unrenewed if sso_confirmation.is_blocked(view, name, now))
    unmanaged = () if sso_confirmation.duration(view) else unrenewed.keys() - covered
    return replace(
        _requirement_status(view, unrenewed, now),
        requirement_problem=_describe_outage(view, now) if rechecks else None,
        unchecked_users=unchecked,
        unmatched_scim_users=_by_name(_unmatched(view, issuer)),
        detached_accounts=_by_name(
            (*_detached(view), *_overridden(view, issuer), *_stale(view, issuer))
        ),
        restricted_accounts=_by_name(_restricted(view, required_group)),
        earlier_issuers=_by_name(
            Entry(url, "accounts belong to it") for url in providers.undecided(view, issuer)
        ),
        unattributed_groups=_by_name(_unattributed(view, issuer)),
        uncontrolled_accounts=_by_name(uncontrolled),
        deprovisioned_administrators=_by_name(administrators),
        suspended_deleted_accounts=_by_name(
            Entry(row.username, f"suspended by {' and '.join(row.suspended_by)}")
            for row in deleted_accounts.list_suspended(view)
        ),
        address_conflicts=_by_name(_conflicts(view, issuer, exact, by_address)),
        unmanaged_accounts=_by_name(Entry(name, unrenewed[name]) for name in unmanaged),
    )


def status_without_provider(view: View, now: datetime) -> Status:
    """Report the SSO requirement, which also applies on a node without SSO settings."""
    unrenewed = dict(_unrenewed(view, None)) if sso_confirmation.duration(view) else {}
    return _requirement_status(view, unrenewed, now)


def _by_name(entries: Iterable[Entry]) -> list[Entry]:
    return sorted(entries, key=lambda entry: entry.name)


def _unrenewed(view: View, unchecked: list[Entry] | None) -> Iterator[tuple[str, str]]:
    """Yield the accounts that no re-check confirms, and why. `unchecked` is None without re-checks."""
    obstacles = {each.name: each.reason for each in unchecked or ()}
    for user in view.scan(User):
        if user.disabled or view.get(SsoExemption, name := user.username):
            continue
        if sso_confirmation.current_link(view, name) is None:
            yield name, "not linked to SSO"
        elif unchecked is None or name in obstacles:
            yield name, obstacles.get(name, "re-checks are off")


def _requirement_status(view: View, unrenewed: dict[str, str], now: datetime) -> Status:
    duration, unconfirmed = sso_confirmation.duration(view), []
    listed = (
        user
        for user in view.scan(User)
        if user.username in unrenewed or sso_confirmation.is_blocked(view, user.username, now)
    )
    for name in select_affected(view, listed, now):
        reason = unrenewed.get(name, "its re-check is overdue")
        if sso_confirmation.is_lasting(view, name, now):
            reason = "lasting block: needs an SSO sign-in or an exemption"
        since = sso_confirmation.blocked_since(view, name, now)
        keys, deadline = personal_keys(view, name, now), sso_confirmation.deadline(view, name)
        unconfirmed.append(UnconfirmedAccount(name, reason, keys, since or deadline, bool(since)))
    exempt = [
        Entry(
            row.username,
            f"exempt since {row.created_at:%Y-%m-%d}"
            if view.get(User, row.username)
            else "has no account",
        )
        for row in view.scan(SsoExemption)
    ]
    first = sso_confirmation.first_period(view)
    return Status(
        [],
        [],
        [],
        exempt_accounts=exempt,
        unconfirmed_accounts=unconfirmed,
        requirement=format_duration(duration),
        first_period_ended=first is not None and first.end <= now,
    )


def _describe_outage(view: View, now: datetime) -> str | None:
    """Name the users who are blocked although the provider has not rejected them."""
    names = sorted(
        row.username
        for row in view.scan(Identity)
        if row.failure
        and not row.failure.isolated_count
        and sso_confirmation.is_blocked(view, row.username, now)
        and not sso_confirmation.is_lasting(view, row.username, now)
        and sso_confirmation.current_link(view, row.username)
        and _is_active(view, row.username)
    )
    return f"re-checks fail, so the SSO requirement blocks {abbreviate(names)}" if names else None


def _scim_control(view: View, issuer: str) -> tuple[set[str], dict[str, ScimUser]]:
    """Return the accounts that a deactivation suspends by their claim, and by a recorded address."""
    urls, rows = providers.urls(view, issuer), list(view.scan(ScimUser))
    active, by_address = set(scim.active_claims(view, issuer)), {}
    for row in rows:
        match, is_suspended = scim.decide_address_match(view, issuer, row, active)
        if match and is_suspended and row.is_active:
            by_address[match.username] = row
    return {each.username for row in rows for each in scim.matches(view, urls, row)}, by_address


def _is_active(view: View, username: str) -> bool:
    user = view.get(User, username)
    return user is not None and not user.disabled


def _unchecked(view: View, issuer: str, root: bytes, now: datetime) -> Iterator[Entry]:
    for row in view.scan(Identity):
        if (reason := _obstacle(view, row, issuer, root, now)) and _is_active(view, row.username):
            yield Entry(row.username, reason)


def _obstacle(view: View, row: Identity, issuer: str, root: bytes, now: datetime) -> str | None:
    if row.issuer not in providers.urls(view, issuer):
        return "linked to a previous provider"
    if row.suspended_at is not None:
        return "resumed by an administrator, with no SSO sign-in since"
    if row.lapsed_at is not None and row.failure and row.failure.cause == NO_CLAIM:
        return f"in the grace period, because {NO_CLAIM}; restore it before a new sign-in"
    if row.lapsed_at is not None:
        return "in the grace period, waiting for a new sign-in"
    if row.refresh_token is None:
        return "no refresh token is stored"
    if encryption.decrypt(root, REFRESH_TOKEN, row.refresh_token) is None:
        return "the refresh token is encrypted with another root secret"
    if awaits_takeover(view, row, now):
        return "this hub is restored, recovered or stale: waiting up to a day for `hexhub takeover`"
    return row.failure.cause if row.failure else None


def _unmatched(view: View, issuer: str) -> Iterator[Entry]:
    for row in view.scan(ScimUser):
        if scim.account_of(view, issuer, row) is None and _may_have_access(view, issuer, row):
            yield Entry(row.user_name, _why_unmatched(view, issuer, row))


def _may_have_access(view: View, issuer: str, row: ScimUser) -> bool:
    """A directory retains its leavers, which are no gap unless an account of theirs is active."""
    if row.is_active or scim.earlier_issuer(view, issuer, None, row.external_id):
        return True
    accounts = filter(None, (address_matches.account_of(view, row), scim.holder_of(view, row)))
    return _other_login(view, row) is not None or any(
        not any(other.is_active for other in address_matches.of_account(view, each.username))
        for each in accounts
        if not each.disabled
    )


def _other_login(view: View, leaver: ScimUser) -> ScimUser | None:
    """Return the user that kept a deactivation from reaching the account with the same address."""
    holder = scim.holder_of(view, leaver)
    if holder is None or holder.disabled or leaver.address_match or leaver.exact_match:
        return None
    # A user who was created after the deactivation is a newcomer or a rehire.
    active = (each for each in address_matches.of_account(view, holder.username) if each.is_active)
    return next((each for each in active if each.created_at <= leaver.updated_at), None)


def _conflicts(
    view: View, issuer: str, exact: set[str], suspended_by: dict[str, ScimUser]
) -> Iterator[Entry]:
    rows = list(view.scan(ScimUser))
    counts = Counter(row.address_match for row in rows if row.is_active)
    owners = {row.address_match: row for row in rows if row.is_active}
    for row in rows:
        holder = scim.holder_of(view, row)
        if holder is None or holder.disabled or (name := holder.username) in exact:
            continue
        match = address_matches.account_of(view, row) or scim.account_of(view, issuer, row)
        owner = owners.get(name)
        if match and match.username != name and (row.is_active or owner is None):
            yield Entry(row.user_name, f"matches {match.username}, but {name} now has its address")
        elif row.is_active and row.address_match == name and counts[name] > 1:
            effect = ", and either suspends it" if name in suspended_by else ""
            yield Entry(row.user_name, f"{name} also matches another user{effect}")
        elif owner and owner.id != row.id and not match:
            # After a deactivation, the account may be this leaver's, unless the logins rule that out.
            is_owners = address_matches.is_login_of(owner, holder)
            is_settled = is_owners and not address_matches.is_login_of(row, holder)
            if row.is_active or not is_settled:
                yield Entry(row.user_name, f"{name} has its address, but matches {owner.user_name}")


def _why_unmatched(view: View, issuer: str, row: ScimUser) -> str:
    reason = "no account has its externalId" if row.external_id else "no externalId"
    if scim.earlier_issuer(view, issuer, None, row.external_id):
        return "its account belongs to an earlier issuer URL"
    if not row.is_active:
        if other := _other_login(view, row):
            reason += (
                f"; the account with its address remains active through {other.user_name}: "
                "deactivate that user if the employee has left, or else delete this one"
            )
        return f"deactivated, {reason}"
    if name := deleted_accounts.find(view, issuer, None, row.external_id, row.mailbox):
        return f"its deleted account {name} remains suspended; for a rehire, run `hexhub user resume {name}`"
    if match := address_matches.account_of(view, row):
        return f"{reason}; it matches {match.username} only by email address"
    # An active user would otherwise have received an account.
    return f"{reason}, and its username or email is taken or invalid" if row.external_id else reason


def _uncontrolled(
    view: View, issuer: str, controlled: set[str], suspended_by: dict[str, ScimUser]
) -> tuple[list[Entry], list[Entry]]:
    """Return the active accounts without a SCIM user, and the spared administrators among them."""
    rows = list(view.scan(ScimUser))
    uses_scim = bool(rows) or scim_token.current(view) is not None
    by_address = {
        holder.username: row
        for row in sorted(rows, key=lambda row: row.is_active)  # an active user takes precedence
        if (holder := scim.holder_of(view, row)) and not address_matches.account_of(view, row)
    } | {row.address_match: row for row in rows if row.address_match}
    accounts, administrators = [], []
    for user in view.scan(User):
        if user.disabled or user.username in controlled:
            continue
        row = by_address.get(user.username)
        has_left = row is not None and not row.is_active
        # A member before 0.8.0 neither sets nor retains `deprovisioned_by`.
        if user.deprovisioned_by or (has_left and users.is_last_administrator(view, user)):
            reason = "deprovisioned by SCIM, but left active as the last administrator"
            administrators.append(Entry(user.username, reason))
        elif view.get(SsoExemption, user.username) and not has_left:
            continue
        elif row is None:
            reason = "no SCIM user matches it by email address"
        elif has_left:
            reason = f"has the email address of the deactivated SCIM user {row.user_name}"
        elif scim.matches(view, providers.replaced(view, issuer), row):
            reason = "its SCIM user belongs to a replaced provider"
        elif match := suspended_by.get(user.username):
            reason = f"not linked, but deactivating the SCIM user {match.user_name} suspends it"
        else:
            reason = (
                f"has the email address of the SCIM user {row.user_name}, who does not control it"
            )
        accounts.append(Entry(user.username, reason))
    return accounts if uses_scim else [], administrators


def _restricted(view: View, required_group: str | None) -> Iterator[Entry]:
    for user in view.scan(User):
        if user.disabled:
            continue
        account = managed_accounts.derive(managed_accounts.load(view, user), required_group)
        if user.password_hash is not None and account.reset_refusal:
            yield Entry(user.username, f"has a password, but {account.reset_refusal}")
        elif account.address not in (None, *user.verified_addresses):
            yield Entry(user.username, f"lacks its directory address {account.address}")


def _overridden(view: View, issuer: str) -> Iterator[Entry]:
    """Active accounts that SCIM deprovisioned. Release 0.1 ignored SCIM after `user resume`."""
    inactive = (row.id for row in view.scan(ScimUser) if not row.is_active)
    names = set(scim.accounts(view, issuer, inactive))
    names.update(row.username for row in view.scan(ScimAccount) if row.suspended_at)
    for name in names:
        if _is_active(view, name):
            yield Entry(name, "deprovisioned by SCIM, but resumed by an administrator")


def _stale(view: View, issuer: str) -> Iterator[Entry]:
    for each in stale_access.find(view, issuer):
        if each.unconfirmed:
            reason = "has no SCIM user, which may have been deleted before the move"
        else:
            reason = "has the groups of a replaced provider"
        if _is_active(view, each.username):
            yield Entry(each.username, f"{reason} (see `sso prune`)")


def _unattributed(view: View, issuer: str) -> Iterator[Entry]:
    groups: dict[str, set[str]] = {}
    for grant in unattributed_groups.find(view, issuer):
        groups.setdefault(grant.name, set()).add(grant.group)
    for name, found in groups.items():
        yield Entry(name, f"a replaced provider may have reported {', '.join(sorted(found))}")


def _detached(view: View) -> Iterator[Entry]:
    """Release 0.1 removed the SCIM match together with the SSO link, but retained the groups."""
    for row in view.scan(UserGroups):
        if (
            row.source == group_roles.SCIM
            and next(view.find(ScimAccount, "user", row.username), None) is None
            and _is_active(view, row.username)
        ):
            yield Entry(row.username, "has SCIM groups but matches no SCIM user")
