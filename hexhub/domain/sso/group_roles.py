"""Maps identity provider groups to organization roles and hub administration.

OIDC reports groups at each sign-in and re-check, and SCIM whenever they change. A user's groups are
the union of both sources, except that a removal through SCIM also overrides OIDC's older claim.

`UserGroups` stores the last groups from each source, so a new mapping applies without a query to
the provider. Losing a group leaves a `FormerMember` row for seven days. The user's keys work again
if the group returns in that time.

Groups belong to the provider that reported them, and count until the user links to its successor.
`current_reports` selects them, and `derive_roles` turns them into roles.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from itertools import islice

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.accounts import (
    credentials,
    memberships,
    offboarding,
    organizations,
    permissions,
    users,
)
from hexhub.domain.accounts.memberships import HUB, ROLES
from hexhub.domain.core import audit, audit_params, change_notices, scim_token, validation
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.domain.core.budget import Budget
from hexhub.domain.core.change_notices import ChangeNotice, Lookup, NoticeKind
from hexhub.domain.sso import providers, removed_groups
from hexhub.errors import Invalid, NotFound
from hexhub.formats.text.control_characters import has_controls
from hexhub.schema import (
    FormerMember,
    GroupMapping,
    GroupRole,
    Identity,
    Organization,
    User,
    UserGroups,
)

OIDC, SCIM = "oidc", "scim"
"""The sources of groups."""
GROUP_SIZE_MAX = 255
"""The maximum size of a group name in bytes. The name is part of a table key."""
GROUPS_MAX = 2_000
"""The maximum number of groups per user and source."""
MAPPINGS_MAX = 1_000
KEYS_KEPT_FOR = timedelta(days=7)
"""The grace period in which a user's keys work again if a group-based membership returns."""


MappingsByGroup = Mapping[str, Sequence[GroupMapping]]
"""Mappings by group name, loaded once to process many users."""


def mappings(view: View) -> list[GroupMapping]:
    """Return all group mappings, sorted by group name."""
    return list(view.scan(GroupMapping))


def mappings_by_group(view: View) -> MappingsByGroup:
    """Return all group mappings, keyed by group name."""
    found: dict[str, list[GroupMapping]] = {}
    for row in view.scan(GroupMapping):
        found.setdefault(row.group, []).append(row)
    return found


def in_use(view: View) -> bool:
    """Whether any group mapping exists."""
    return next(view.scan(GroupMapping), None) is not None


def parse(text: object) -> tuple[str, str]:
    """Parse `acme:write`, or `admin` for the hub, into organization and role. Raises Invalid."""
    typed = text.strip().lower() if isinstance(text, str) else ""
    name, _, role = typed.rpartition(":")
    if name and role in ROLES:
        return name, role
    if typed == "admin":
        return HUB, "admin"
    raise Invalid({"right": "expected ORGANIZATION:read, :write or :admin, or admin for the hub"})


def format_role(row: GroupMapping) -> str:
    """Format a mapping's role as `acme:write`, or `admin` for the hub."""
    return f"{row.organization}:{row.role}" if row.organization else row.role


def put(
    tx: Transaction, origin: Origin, group: object, organization: str, role: str, now: datetime
) -> GroupMapping:
    """Map a group to a role in an organization or, with `HUB`, to hub administration.

    The mapping takes effect for a user when `sync_roles` runs. Raises Invalid (fields `group`,
    `organization`, `role`).
    """
    if not isinstance(group, str) or not group.strip():
        raise Invalid({"group": validation.BLANK})
    group = group.strip()
    if len(group.encode("utf-8", "replace")) > GROUP_SIZE_MAX:
        raise Invalid({"group": f"should be at most {GROUP_SIZE_MAX} byte(s)"})
    if not _mappable(group):
        raise Invalid({"group": validation.CONTROLS})
    if organization != HUB and tx.get(Organization, organization) is None:
        raise Invalid({"organization": f"there is no organization {organization}"})
    if role not in ROLES:
        raise Invalid({"role": "is invalid"})
    if organization == HUB and role != "admin":
        raise Invalid({"role": "must be admin for a mapping without an organization"})
    row = GroupMapping(group=group, organization=organization, role=role, created_at=now)
    before = tx.get(GroupMapping, group, organization)
    if before is not None and before.role == role:
        return before
    if organization == HUB and not permissions.may_appoint_administrators(origin.actor):
        problem = "a key with only the hub permission cannot appoint hub administrators"
        raise Invalid({"role": f"{problem}; use an admin key, or run hexhub sso map --admin"})
    if before is None and tx.count(GroupMapping) >= MAPPINGS_MAX:
        raise Invalid({"group": f"exceeds the limit of {MAPPINGS_MAX} mappings"})
    tx.put(row)
    _audit(tx, origin, "group.map", row, now)
    return row


def remove(
    tx: Transaction, origin: Origin, group: str, given: tuple[str, str] | None, now: datetime
) -> list[GroupMapping]:
    """Remove a group's mapping to the `given` organization and role, or all. Raises NotFound."""
    rows = [
        row
        for row in tx.scan(GroupMapping, group.strip())
        if given in (None, (row.organization, row.role))
    ]
    if not rows:
        raise NotFound(f"the group {group} has no such mapping")
    for row in rows:
        tx.delete(row)
        _audit(tx, origin, "group.unmap", row, now)
        own = tx.get(GroupRole, HUB, origin.actor.name or "") if row.organization == HUB else None
        if own and not own.by_hand and own.groups == (row.group,):
            args = (own.username, row.group)
            change_notices.add(tx, Lookup(NoticeKind.SELF_DEMOTION, _find_lockout, args))
    return rows


def _find_lockout(view: View, username: str, group: str) -> Iterator[ChangeNotice]:
    if HUB not in derive_roles(view, username, None):  # an apply may have mapped another group
        yield ChangeNotice(
            NoticeKind.SELF_DEMOTION,
            f"You administer this hub only through the group {group}. "
            "Without this mapping, you lose access to the administration pages and the admin API.",
        )


def apply(
    tx: Transaction,
    username: str,
    groups: Iterable[str],
    source: str,
    now: datetime,
    given_by: MappingsByGroup | None = None,
    *,
    issuer: str | None = None,
) -> list[str]:
    """Store a user's groups from one source, and update the user's roles.

    `groups` includes every name and ID that a mapping may use. `issuer` defaults to that of the
    user's identity. Returns the organizations without a free seat.
    """
    user = users.find(tx, username)
    record(tx, user.username, groups, source, issuer or _linked_issuer(tx, user.username), now)
    origin = scim_token.ORIGIN if source == SCIM else OPERATOR
    return sync_roles(tx, user.username, now, given_by, origin)


def record(
    tx: Transaction,
    username: str,
    groups: Iterable[str],
    source: str,
    issuer: str | None,
    now: datetime,
) -> None:
    """Store a provider's report. Call `sync_roles` in the same transaction."""
    named = _effective_names(tx, username, groups, source)
    _store_groups(tx, username, source, named, issuer, now)
    if source == SCIM:
        removed_groups.discard(tx, username, set(named), now)


def attribute(tx: Transaction, username: str, source: str, issuer: str) -> None:
    """Name the provider of a report that a release before 0.6.0 stored."""
    row = tx.get(UserGroups, username, source)
    if row is not None and row.issuer is None:
        tx.put(replace(row, issuer=issuer))


def _linked_issuer(view: View, username: str) -> str | None:
    identity = next(view.find(Identity, "user", username), None)
    return identity.issuer if identity else None


def _is_superseded(view: View, row: UserGroups) -> bool:
    linked = _linked_issuer(view, row.username) if row.issuer else None
    if linked is None or row.issuer is None or linked == row.issuer:
        return False
    return providers.succeeds(view, linked, row.issuer)


def current_reports(view: View, username: str) -> dict[str, tuple[str, ...]]:
    """Return the groups that count for a user, by source."""
    rows = view.scan(UserGroups, username)
    return {row.source: row.groups for row in rows if not _is_superseded(view, row)}


def withdraw_claims(
    tx: Transaction, username: str, remaining: Iterable[str], now: datetime, *, lasting: bool
) -> None:
    """Remove from OIDC's groups those that SCIM listed, but are not among the `remaining` ones.

    Call it before `apply`. With `lasting`, later tokens do not restore them.
    """
    removed = set(scim_groups(tx, username)).difference(_names(remaining))
    if lasting:
        removed_groups.add(tx, username, sorted(removed), now)
    if claimed := tx.get(UserGroups, username, OIDC):
        retained = tuple(name for name in claimed.groups if name not in removed)
        _store_groups(tx, username, OIDC, retained, claimed.issuer, now)


def withdraw_all(tx: Transaction, username: str, now: datetime) -> None:
    """Remove every group of a deleted SCIM user. Its last ID token describes a former user."""
    withdraw_claims(tx, username, (), now, lasting=True)
    _store_groups(tx, username, OIDC, (), None, now)
    apply(tx, username, (), SCIM, now)


def _store_groups(
    tx: Transaction,
    username: str,
    source: str,
    groups: tuple[str, ...],
    issuer: str | None,
    now: datetime,
) -> None:
    before = tx.get(UserGroups, username, source)
    if groups != (before.groups if before else ()) or (before and before.issuer != issuer):
        row = UserGroups(
            username=username, source=source, groups=groups, issuer=issuer, changed_at=now
        )
        tx.put(row) if groups else tx.delete(row)


def _effective_names(
    view: View, username: str, groups: Iterable[str], source: str
) -> tuple[str, ...]:
    named = _names(groups)
    return removed_groups.exclude_from(view, username, named) if source == OIDC else named


def apply_to_each(
    tx: Transaction, people: Mapping[str, Iterable[str]], source: str, now: datetime
) -> dict[str, list[str]]:
    """Call `apply` for several users, skipping deleted accounts."""
    existing = {name: groups for name, groups in people.items() if tx.get(User, name) is not None}
    given_by = mappings_by_group(tx)
    full = {
        name: apply(tx, name, groups, source, now, given_by) for name, groups in existing.items()
    }
    return {name: organizations for name, organizations in full.items() if organizations}


def would_change(
    view: View,
    username: str,
    groups: Iterable[str],
    source: str,
    given_by: MappingsByGroup | None = None,
) -> bool:
    """Whether `apply` would change anything. Most calls can skip the write transaction."""
    known = current_reports(view, username).get(source, ())
    if _effective_names(view, username, groups, source) != known:
        return True
    return _awaits_attribution(view, username, source) or is_outdated(view, username, given_by)


def _awaits_attribution(view: View, username: str, source: str) -> bool:
    row = view.get(UserGroups, username, source)
    if row is None or row.issuer is not None:
        return False
    linked = _linked_issuer(view, username)
    return linked is not None and bool(providers.replaced(view, linked))


def is_outdated(view: View, username: str, given_by: MappingsByGroup | None = None) -> bool:
    """Whether a user's stored roles differ from those that the mappings now grant."""
    wanted, existing = derive_roles(view, username, given_by), _current_roles(view, username)
    return wanted != {row.organization: (row.role, row.groups) for row in existing.values()} or any(
        memberships.is_out_of_sync(view, row) for row in existing.values()
    )


def groups_of_user(view: View, username: str) -> set[str]:
    """Return a user's last reported groups from all sources."""
    return {group for groups in current_reports(view, username).values() for group in groups}


def scim_groups(view: View, username: str) -> tuple[str, ...]:
    """Return a user's groups according to SCIM."""
    return current_reports(view, username).get(SCIM, ())


def roles_for_groups(
    given_by: MappingsByGroup, groups: Collection[str]
) -> dict[str, tuple[str, tuple[str, ...]]]:
    """Return the highest mapped role and the contributing groups, by organization (or `HUB`)."""
    found: dict[str, tuple[str, tuple[str, ...]]] = {}
    for row in (row for name in sorted(groups) for row in given_by.get(name, ())):
        role, names = found.get(row.organization, (row.role, ()))
        higher = memberships.highest(role, row.role)
        assert higher is not None
        found[row.organization] = higher, (*names, row.group)
    return found


def sync_roles(
    tx: Transaction,
    username: str,
    now: datetime,
    given_by: MappingsByGroup | None = None,
    origin: Origin = OPERATOR,
) -> list[str]:
    """Update a user's group-based roles. Returns the organizations without a free seat."""
    user = tx.get(User, username)
    if user is None:
        return []
    for row in [row for row in tx.scan(UserGroups, username) if _is_superseded(tx, row)]:
        tx.delete(row)  # it no longer counts
    wanted, existing, full = (
        derive_roles(tx, username, given_by),
        _current_roles(tx, username),
        [],
    )
    for name in sorted(wanted.keys() | existing.keys()):
        role, groups = wanted.get(name, (None, ()))
        if name == HUB:
            _sync_hub_admin(tx, origin, user, role, groups, now)
        elif not _sync_membership(tx, origin, name, user, role, groups, now):
            full.append(name)
    return full


def sync_users(tx: Transaction, usernames: Sequence[str], now: datetime) -> tuple[int, int]:
    """Call `sync_roles` for one batch of these users. Returns how many are done, and changed."""
    done, changed, given_by = 0, 0, mappings_by_group(tx)
    for username in Budget(tx).take(usernames):
        done += 1
        before = _current_roles(tx, username)
        sync_roles(tx, username, now, given_by)
        changed += before != _current_roles(tx, username)
    return done, changed


def holders(view: View, removed: Iterable[GroupMapping]) -> list[str]:
    """Return the users who have a role through one of these mappings. Run this on a thread."""
    found = (
        role.username
        for row in removed
        for role in view.scan(GroupRole, row.organization)
        if row.group in role.groups
    )
    return sorted(set(found))


def purge_former_members(tx: Transaction, now: datetime, batch_size: int = 100) -> int:
    """Revoke the access of one batch of former members whose grace period has expired."""
    late = (row for row in tx.scan(FormerMember) if row.ended_at <= now - KEYS_KEPT_FOR)
    done = 0
    for row in Budget(tx).take(list(islice(late, batch_size))):
        done += 1
        tx.delete(row)
        organizations.revoke_access(tx, OPERATOR, row.username, row.organization, now)
    return done


def _names(groups: Iterable[str]) -> tuple[str, ...]:
    """Normalize group names and drop invalid ones. The caller enforces `GROUPS_MAX`."""
    return tuple(sorted({group.strip() for group in groups if _mappable(group.strip())}))


def _mappable(group: str) -> bool:
    """Whether a group name is valid in a table key."""
    try:
        size = len(group.encode())
    except UnicodeEncodeError:  # half a surrogate pair, which JSON can hold
        return False
    return 0 < size <= GROUP_SIZE_MAX and not has_controls(group)


def derive_roles(
    view: View, username: str, given_by: MappingsByGroup | None
) -> dict[str, tuple[str, tuple[str, ...]]]:
    """Return the roles that a user's current groups grant."""
    groups = groups_of_user(view, username)
    found = (
        roles_for_groups(mappings_by_group(view) if given_by is None else given_by, groups)
        if groups
        else {}
    )
    return {
        name: one
        for name, one in found.items()
        if name == HUB or view.get(Organization, name) is not None
    }


def _current_roles(view: View, username: str) -> dict[str, GroupRole]:
    return {row.organization: row for row in view.find(GroupRole, "user", username)}


def _sync_hub_admin(
    tx: Transaction,
    origin: Origin,
    user: User,
    role: str | None,
    groups: tuple[str, ...],
    now: datetime,
) -> None:
    effective = memberships.set_group_role(tx, HUB, user.username, role, groups) is not None
    if user.admin and not effective:
        credentials.revoke_admin_access(tx, origin, user.username, now)
    if effective != user.admin:
        params = audit_params.user(user) | {"admin": effective}
        audit.record(tx, origin, "user.update", params, now, user=user.username)


def _sync_membership(
    tx: Transaction,
    origin: Origin,
    name: str,
    user: User,
    role: str | None,
    groups: tuple[str, ...],
    now: datetime,
) -> bool:
    """Update a group-based membership. Returns False if there is no free seat."""
    organization = tx.get(Organization, name)
    before = organizations.role_of(tx, name, user.username)
    if organization is None:
        memberships.set_group_role(tx, name, user.username, None, ())
        return True
    if before is None and role is not None and not organizations.has_seat(tx, organization):
        return False
    effective = memberships.set_group_role(tx, name, user.username, role, groups)
    if effective == before:
        return True
    action = (
        "organization.member.remove"
        if effective is None
        else "organization.member.role"
        if before
        else "organization.member.add"
    )
    organizations.audit_membership(
        tx,
        origin,
        action,
        organization,
        user,
        effective,
        now,
        groups=groups,
    )
    if effective is None:
        tx.put(FormerMember(organization=name, username=user.username, ended_at=now))
        offboarding.offboard(tx, origin, user.username, now, name)
    return True


def _audit(tx: Transaction, origin: Origin, action: str, row: GroupMapping, now: datetime) -> None:
    params = {"group": row.group, "right": format_role(row)}
    audit.record(tx, origin, action, params, now, organization=row.organization or None)
