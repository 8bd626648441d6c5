"""What the groups of a company's accounts give people here: rights on the hub, and memberships.

The provider tells groups at each sign-in and when it is asked again, SCIM whenever they change. Each
of them is a source; what any of them says of a person counts.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from itertools import islice

from cluster import Transaction, View
from hexhub.domain import (
    audit,
    audit_params,
    memberships,
    offboarding,
    organizations,
    users,
    validation,
)
from hexhub.domain.audit import OPERATOR, Origin
from hexhub.domain.memberships import HUB, ROLES
from hexhub.errors import Invalid, NotFound
from hexhub.formats.control_characters import has_controls
from hexhub.schema import FormerMember, GroupMapping, GroupRole, Organization, User, UserGroups

OIDC, SCIM = "oidc", "scim"
"""The sources of groups."""
GROUP_SIZE_MAX = 255
"""Bytes of a group's name, which is part of a key."""
GROUPS_MAX = 2_000
"""Groups of one person that a source may name."""
MAPPINGS_MAX = 1_000
KEYS_KEPT_FOR = timedelta(days=7)
"""How long keys still name an organization that somebody left with a group, and work again with it."""


Table = Mapping[str, Sequence[GroupMapping]]
"""What each group gives, by its name: read once for many people."""


def mappings(view: View) -> list[GroupMapping]:
    """What each group gives, by its name."""
    return list(view.scan(GroupMapping))


def table(view: View) -> Table:
    """The same, to look groups up in."""
    found: dict[str, list[GroupMapping]] = {}
    for row in view.scan(GroupMapping):
        found.setdefault(row.group, []).append(row)
    return found


def in_use(view: View) -> bool:
    """Whether any group gives anything, so that it matters in which groups people are."""
    return next(view.scan(GroupMapping), None) is not None


def mapped(view: View, groups: Iterable[str], required: str | None) -> tuple[str, ...]:
    """Those of these groups that give something, and the one that lets people in."""
    given_by = table(view)
    return tuple(name for name in _names(groups) if name in given_by or name == required)


def parse(text: object) -> tuple[str, str]:
    """Organization and role of what is typed: `acme:write`, or `admin` of the hub. Raises Invalid."""
    typed = text.strip().lower() if isinstance(text, str) else ""
    name, _, role = typed.rpartition(":")
    if name and role in ROLES:
        return name, role
    if typed == "admin":
        return HUB, "admin"
    raise Invalid({"right": "expected ORGANIZATION:read, :write or :admin, or admin for the hub"})


def right(row: GroupMapping) -> str:
    """What a mapping gives, as it is typed: `acme:write`, or `admin` of the hub."""
    return f"{row.organization}:{row.role}" if row.organization else row.role


def put(
    tx: Transaction, origin: Origin, group: object, organization: str, role: str, now: datetime
) -> GroupMapping:
    """Let the members of a group have a role in an organization, or (`HUB`) administer the hub.

    It counts for each person once `set_again` ran. Raises Invalid (fields `group`, `organization`,
    `role`).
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
    if before is None and tx.count(GroupMapping) >= MAPPINGS_MAX:
        raise Invalid({"group": f"exceeds the limit of {MAPPINGS_MAX} mappings"})
    tx.put(row)
    _record(tx, origin, "group.map", row, now)
    return row


def remove(
    tx: Transaction, origin: Origin, group: str, given: tuple[str, str] | None, now: datetime
) -> list[GroupMapping]:
    """End what a group gives: a role in an organization (or `HUB`), or all (None). Raises NotFound."""
    rows = [
        row
        for row in tx.scan(GroupMapping, group.strip())
        if given in (None, (row.organization, row.role))
    ]
    if not rows:
        raise NotFound(f"the group {group} has no such mapping")
    for row in rows:
        tx.delete(row)
        _record(tx, origin, "group.unmap", row, now)
    return rows


def apply(
    tx: Transaction,
    username: str,
    groups: Iterable[str],
    source: str,
    now: datetime,
    given_by: Table | None = None,
) -> list[str]:
    """Note the groups in which a source knows somebody, and give what comes from them.

    `groups` are all names by which a mapping may know a group: SCIM has a name and an id. Returns the
    organizations that have no seat left.
    """
    user = users.find(tx, username)
    named = _names(groups)
    before = tx.get(UserGroups, user.username, source)
    if named != (before.groups if before else ()):
        row = UserGroups(username=user.username, source=source, groups=named, changed_at=now)
        tx.put(row) if named else tx.delete(row)
    return set_again(tx, user.username, now, given_by)


def apply_to_each(
    tx: Transaction, people: Mapping[str, Iterable[str]], source: str, now: datetime
) -> dict[str, list[str]]:
    """The same for several people; accounts that are gone are left out."""
    there = {name: groups for name, groups in people.items() if tx.get(User, name) is not None}
    given_by = table(tx)
    full = {name: apply(tx, name, groups, source, now, given_by) for name, groups in there.items()}
    return {name: organizations for name, organizations in full.items() if organizations}


def changes(
    view: View, username: str, groups: Iterable[str], source: str, given_by: Table | None = None
) -> bool:
    """Whether `apply` would change anything: mostly it does not, and needs no write."""
    known = view.get(UserGroups, username, source)
    if _names(groups) != (known.groups if known else ()):
        return True
    return outdated(view, username, given_by)


def outdated(view: View, username: str, given_by: Table | None = None) -> bool:
    """Whether somebody has other rights than their groups give by now."""
    wanted, there = _wanted(view, username, given_by), _there(view, username)
    return wanted != {row.organization: (row.role, row.groups) for row in there.values()} or any(
        memberships.differs(view, row) for row in there.values()
    )


def known(view: View, username: str) -> set[str]:
    """All groups in which somebody was when the sources last told."""
    return {group for row in view.scan(UserGroups, username) for group in row.groups}


def by_directory(view: View, username: str) -> tuple[str, ...]:
    """The groups in which SCIM knows somebody."""
    row = view.get(UserGroups, username, SCIM)
    return row.groups if row else ()


def given(given_by: Table, groups: Collection[str]) -> dict[str, tuple[str, tuple[str, ...]]]:
    """What these groups give: for each organization (or `HUB`) the highest role, and whence."""
    found: dict[str, tuple[str, tuple[str, ...]]] = {}
    for row in (row for name in sorted(groups) for row in given_by.get(name, ())):
        role, names = found.get(row.organization, (row.role, ()))
        higher = memberships.highest(role, row.role)
        assert higher is not None
        found[row.organization] = higher, (*names, row.group)
    return found


def set_again(
    tx: Transaction, username: str, now: datetime, given_by: Table | None = None
) -> list[str]:
    """Give somebody what their groups give by now, and nothing else; the organizations without a seat."""
    user = tx.get(User, username)
    if user is None:
        return []
    wanted, there, full = _wanted(tx, username, given_by), _there(tx, username), []
    for name in sorted(wanted.keys() | there.keys()):
        role, groups = wanted.get(name, (None, ()))
        if name == HUB:
            _administers(tx, user, role, groups, now)
        elif not _belongs(tx, name, user, role, groups, now):
            full.append(name)
    return full


def set_all_again(tx: Transaction, usernames: Iterable[str], now: datetime) -> int:
    """The same for several people; for how many that was something else."""
    changed, given_by = 0, table(tx)
    for username in usernames:
        before = _there(tx, username)
        set_again(tx, username, now, given_by)
        changed += before != _there(tx, username)
    return changed


def forget_former(tx: Transaction, now: datetime, at_once: int = 100) -> int:
    """Take the organization out of the keys of those who left with a group, and did not come back."""
    late = (row for row in tx.scan(FormerMember) if row.ended_at <= now - KEYS_KEPT_FOR)
    rows = list(islice(late, at_once))
    for row in rows:
        tx.delete(row)
        organizations.forget(tx, OPERATOR, row.username, row.organization, now)
    return len(rows)


def _names(groups: Iterable[str]) -> tuple[str, ...]:
    """Those that a mapping could name; too many are the caller's to refuse."""
    return tuple(sorted({group.strip() for group in groups if _mappable(group.strip())}))


def _mappable(group: str) -> bool:
    """Whether a name may stand in a key."""
    try:
        size = len(group.encode())
    except UnicodeEncodeError:  # half a surrogate pair, which JSON can hold
        return False
    return 0 < size <= GROUP_SIZE_MAX and not has_controls(group)


def _wanted(
    view: View, username: str, given_by: Table | None
) -> dict[str, tuple[str, tuple[str, ...]]]:
    groups = known(view, username)
    found = given(table(view) if given_by is None else given_by, groups) if groups else {}
    return {
        name: one
        for name, one in found.items()
        if name == HUB or view.get(Organization, name) is not None
    }


def _there(view: View, username: str) -> dict[str, GroupRole]:
    return {row.organization: row for row in view.find(GroupRole, "user", username)}


def _administers(
    tx: Transaction, user: User, role: str | None, groups: tuple[str, ...], now: datetime
) -> None:
    counts = memberships.set_by_groups(tx, HUB, user.username, role, groups) is not None
    if counts != user.admin:
        params = audit_params.user(user) | {"admin": counts}
        audit.record(tx, OPERATOR, "user.update", params, now, user=user.username)


def _belongs(
    tx: Transaction, name: str, user: User, role: str | None, groups: tuple[str, ...], now: datetime
) -> bool:
    """Set a membership; False where there is no seat for it."""
    organization = tx.get(Organization, name)
    before = organizations.role_of(tx, name, user.username)
    if organization is None:
        memberships.set_by_groups(tx, name, user.username, None, ())
        return True
    if before is None and role is not None and not organizations.has_seat(tx, organization):
        return False
    counts = memberships.set_by_groups(tx, name, user.username, role, groups)
    if counts == before:
        return True
    action = (
        "organization.member.remove"
        if counts is None
        else "organization.member.role"
        if before
        else "organization.member.add"
    )
    organizations.record(
        tx,
        OPERATOR,
        action,
        organization,
        user,
        counts,
        now,
        groups=groups,
    )
    if counts is None:
        tx.put(FormerMember(organization=name, username=user.username, ended_at=now))
        offboarding.offboard(tx, OPERATOR, user.username, now, name)
    return True


def _record(tx: Transaction, origin: Origin, action: str, row: GroupMapping, now: datetime) -> None:
    params = {"group": row.group, "right": right(row)}
    audit.record(tx, origin, action, params, now, organization=row.organization or None)
