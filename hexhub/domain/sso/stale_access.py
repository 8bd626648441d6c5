"""Finds and revokes the access that only an earlier provider or issuer URL still supports.

No provider will ever withdraw it. Each batch can be repeated, so an interrupted command resumes
when it is run again.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from cluster import Transaction, View
from hexhub.domain.accounts import memberships, suspension, users
from hexhub.domain.accounts.memberships import HUB
from hexhub.domain.core import scim_token, settings
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.budget import Budget
from hexhub.domain.core.suspension_state import PROVIDER
from hexhub.domain.sso import (
    group_roles,
    identities,
    providers,
    rechecks,
    scim,
    unattributed_groups,
)
from hexhub.domain.sso.unattributed_groups import Grant
from hexhub.errors import StateConflict
from hexhub.schema import GroupRole, Identity, ScimUser, User, UserGroups

LAST_ADMINISTRATOR = (
    "This would leave the hub without an administrator. Have one sign in at the current provider, "
    "or appoint one who is not listed for suspension with `hexhub user admin NAME`."
)


@dataclass(frozen=True, slots=True)
class StaleAccess:
    """The effect of `revoke` on one account."""

    username: str
    reports: tuple[UserGroups, ...]
    """The groups that a replaced provider reported."""
    unattributed: tuple[Grant, ...]
    """The memberships of unknown origin that the administrator selected."""
    roles: tuple[str, ...]
    """The roles that depend on them, such as `acme:write`, or `admin` for the hub."""
    unconfirmed: Identity | None
    """Set if the user may have been deleted. The account is suspended until its next sign-in."""
    removes_administrator: bool
    is_linked: bool
    """Whether the account is linked to the current provider."""


def find(view: View, issuer: str, selected: Sequence[Grant] = ()) -> list[StaleAccess]:
    """List the affected accounts by name. This reads whole tables: use a thread."""
    reports, unconfirmed = _replaced_reports(view, issuer), _possibly_deleted(view, issuer)
    mappings, own = group_roles.mappings_by_group(view), providers.urls(view, issuer)
    grants: dict[str, list[Grant]] = defaultdict(list)
    for grant in selected:
        if grant.has_account and view.get(User, grant.name):
            grants[grant.name].append(grant)
    found = []
    for name in sorted(reports.keys() | unconfirmed.keys() | grants.keys()):
        user, identity = users.find(view, name), identities.of_user(view, name)
        remaining = unattributed_groups.reports_without(view, issuer, name, grants[name])
        for row in reports[name]:
            remaining.pop(row.source, None)
        roles = _dependent_roles(view, name, set().union(*remaining.values()), mappings)
        is_administrator = user.admin and not user.disabled
        found.append(
            StaleAccess(
                name,
                tuple(reports[name]),
                tuple(grants[name]),
                roles,
                unconfirmed.get(name),
                removes_administrator=is_administrator
                and ("admin" in roles or name in unconfirmed),
                is_linked=identity is not None and identity.issuer in own,
            )
        )
    return found


def _matched_usernames(view: View, urls: Sequence[str]) -> set[str]:
    return {each.username for row in view.scan(ScimUser) for each in scim.matches(view, urls, row)}


def _replaced_reports(view: View, issuer: str) -> dict[str, list[UserGroups]]:
    found: dict[str, list[UserGroups]] = defaultdict(list)
    replaced = providers.replaced(view, issuer)
    if not replaced:
        return found
    matched = _matched_usernames(
        view, providers.urls(view, issuer) + providers.undecided(view, issuer)
    )

    def is_replaced(row: UserGroups) -> bool:
        if row.issuer is not None:
            return row.issuer in replaced
        if row.source == group_roles.SCIM:
            return row.username not in matched
        identity = identities.of_user(view, row.username)
        return identity is not None and identity.issuer in replaced

    for row in view.scan(UserGroups):
        if row.groups and is_replaced(row):
            found[row.username].append(row)
    return found


def _possibly_deleted(view: View, issuer: str) -> dict[str, Identity]:
    """Before 0.5.0, deleting a SCIM user of an earlier issuer URL left no trace on the account."""
    if settings.get(view, settings.FIRST_RELEASE):  # only a hub created by 0.5.0 or later has it
        return {}
    own = providers.urls(view, issuer)
    if not own[1:] or scim_token.current(view) is None:
        return {}
    matched = _matched_usernames(view, own)
    return {
        row.username: row
        for row in view.scan(Identity)
        if row.issuer in own[1:] and row.signed_in_issuer != issuer
        if row.username not in matched and not users.find(view, row.username).disabled
    }


def _dependent_roles(
    view: View, username: str, remaining_groups: set[str], mappings: group_roles.MappingsByGroup
) -> tuple[str, ...]:
    remaining = group_roles.roles_for_groups(mappings, remaining_groups)
    lost = []
    for row in view.find(GroupRole, "user", username):
        by_group, _ = remaining.get(row.organization, (None, ()))
        retained = memberships.highest(
            by_group, memberships.manual_role(view, row.organization, username)
        )
        if memberships.highest(retained, row.role) != retained:
            lost.append(row.role if row.organization == HUB else f"{row.organization}:{row.role}")
    return tuple(lost)


def removes_last_administrator(view: View, found: Sequence[StaleAccess]) -> bool:
    """Whether revoking all of this would leave no active hub administrator. Use a thread."""
    removed = {each.username for each in found if each.removes_administrator}
    active = {user.username for user in view.scan(User) if user.admin and not user.disabled}
    return bool(removed) and active <= removed


def revoke(
    tx: Transaction,
    origin: Origin,
    found: Sequence[StaleAccess],
    issuer: str,
    provider: str,
    now: datetime,
) -> int:
    """Revoke one batch, except what has changed since `find`. Returns how many are done.

    Raises StateConflict for the last administrator.
    """
    done, mappings = 0, group_roles.mappings_by_group(tx)
    for each in Budget(tx).take(found):
        done += 1
        if (user := tx.get(User, each.username)) is None:
            continue
        for row in each.reports:
            if tx.get(UserGroups, row.username, row.source) == row:
                tx.delete(row)
        if each.unattributed:
            unattributed_groups.revoke(tx, issuer, user.username, each.unattributed, now)
        group_roles.sync_roles(tx, user.username, now, mappings, origin)
        listed, identity = each.unconfirmed, identities.of_user(tx, user.username)
        if listed and identity and identity.signed_in_at == listed.signed_in_at:
            rechecks.lapse(tx, identity, provider, timedelta(), now)
            suspension.add(tx, origin, user.username, PROVIDER, now)
        if user.admin and not user.disabled and not users.has_administrator(tx):
            raise StateConflict(LAST_ADMINISTRATOR)
    return done
