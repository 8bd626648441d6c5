"""Group memberships that either a replaced provider or the current one may have reported.

Releases before 0.6.0 recorded no provider, and deleted a user's earlier match at the new link. Such
a membership still counts, so that an upgrade removes no valid access. It is listed until the
current provider reports it, or an administrator removes it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.core.budget import Budget
from hexhub.domain.sso import group_roles, providers, scim
from hexhub.domain.sso.group_roles import OIDC, SCIM
from hexhub.schema import Identity, ScimGroup, ScimMember, UserGroups


@dataclass(frozen=True, slots=True)
class Grant:
    """One user's membership in one group."""

    name: str
    """The username, or the SCIM `userName` of a user without an account."""
    group: str
    roles: tuple[str, ...]
    """The roles that the group is mapped to."""
    member: ScimMember | None = None
    """None for a group from an ID token."""
    has_account: bool = True

    @property
    def group_id(self) -> str | None:
        """The SCIM ID, which distinguishes groups with the same name."""
        return self.member.group if self.member else None


def find(view: View, issuer: str) -> list[Grant]:
    """List the memberships by group and user. This reads whole tables: use a thread."""
    found = _find(view, issuer) if providers.replaced(view, issuer) else ()
    return sorted(found, key=lambda grant: (grant.group, grant.name))


def _find(view: View, issuer: str) -> Iterator[Grant]:
    mappings, own = group_roles.mappings_by_group(view), providers.urls(view, issuer)

    def roles_of(*names: str) -> tuple[str, ...]:
        rows = (row for name in names for row in mappings.get(name.strip(), ()))
        return tuple(sorted(set(map(group_roles.format_role, rows))))

    for member in view.scan(ScimMember):
        if scim.provenance(view, issuer, member) != "unknown":
            continue
        group, user = view.get(ScimGroup, member.group), scim.find_user(view, member.user)
        if group is None:
            continue
        roles = roles_of(group.display_name, group.external_id or "", group.id)
        usernames = scim.accounts(view, issuer, [user.id])
        for name in set(usernames) or [user.user_name]:
            yield Grant(name, group.display_name, roles, member, has_account=bool(usernames))
    for identity in view.scan(Identity):
        row = view.get(UserGroups, identity.username, OIDC)
        if row is not None and row.issuer is None and identity.issuer in own:
            yield from (Grant(row.username, name, roles_of(name)) for name in row.groups)


def select(grants: Sequence[Grant], groups: Collection[str]) -> tuple[list[Grant], list[Grant]]:
    """Return the memberships of the groups with these names or IDs, and then the others."""
    selected: list[Grant] = []
    others: list[Grant] = []
    for grant in grants:
        is_named = grant.group in groups or grant.group_id in groups
        (selected if is_named else others).append(grant)
    return selected, others


def reports_without(
    view: View, issuer: str, username: str, grants: Sequence[Grant]
) -> dict[str, tuple[str, ...]]:
    """Preview an account's groups by source, after `revoke`."""
    reports = group_roles.current_reports(view, username)
    claimed = {grant.group for grant in grants if grant.member is None}
    reports[OIDC] = tuple(name for name in reports.get(OIDC, ()) if name not in claimed)
    if members := [grant.member for grant in grants if grant.member]:
        reports[SCIM] = scim.group_names(view, issuer, members[0].user, without=members)
    return reports


def revoke(
    tx: Transaction, issuer: str, username: str, grants: Sequence[Grant], now: datetime
) -> None:
    """Remove an account's memberships, unless confirmed since. Then call `sync_roles`."""
    reports = reports_without(tx, issuer, username, grants)
    claims = tx.get(UserGroups, username, OIDC)
    if claims is not None and claims.issuer is None:
        group_roles.record(tx, username, reports[OIDC], OIDC, None, now)
    if members := [grant.member for grant in grants if grant.member]:
        for member in members:
            _delete_unless_confirmed(tx, member)
        group_roles.record(tx, username, reports[SCIM], SCIM, issuer, now)


def delete_members(tx: Transaction, members: Sequence[ScimMember]) -> int:
    """Delete one batch of memberships of users without an account. Returns how many are done."""
    done = 0
    for member in Budget(tx).take(members):
        done += 1
        _delete_unless_confirmed(tx, member)
    return done


def _delete_unless_confirmed(tx: Transaction, member: ScimMember) -> None:
    if tx.get(ScimMember, member.group, member.user) == member:
        tx.delete(member)
