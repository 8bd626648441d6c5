"""Access reviews: what one user can reach or has granted, and the grants that need attention.

The reports scan whole tables, so callers run them on a thread.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass
from datetime import datetime
from typing import Any

from cluster import View
from hexhub.domain.accounts import (
    grant_kinds,
    grants,
    invitations,
    organizations,
    orphaned_packages,
    publisher_authority,
    sso_confirmation,
    stopped_publishers,
    users,
)
from hexhub.domain.accounts.grant_kinds import Entry
from hexhub.domain.accounts.grants import Grant
from hexhub.domain.accounts.offboarding import Ownership
from hexhub.domain.auth import key_permissions, keys
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core import governance
from hexhub.schema import (
    PUBLIC,
    Account,
    FormerUser,
    GroupRole,
    Invitation,
    Key,
    KeyUse,
    Link,
    Membership,
    Organization,
    Owner,
    Publisher,
    Session,
    StagedRelease,
    User,
)


@dataclass(frozen=True, slots=True)
class Concern:
    """A grant that an administrator should review, and why."""

    grant: Grant
    reason: str
    restart_command: str | None = None
    """For a trusted publisher that cannot publish or fetch."""


def of_user(view: View, username: str, now: datetime) -> dict[str, Any]:
    """Everything that a user can reach or has granted. Raises NotFound.

    The grants of a deleted user are still reported.
    """
    deleted = view.get(FormerUser, username.lower())
    user = None if deleted else users.find(view, username)
    name = user.username if user else username.lower()
    owner = Account.format_user(name)
    members = list(view.find(Membership, "user", name))
    created = grant_kinds.created_by(view, name, now)
    return {
        "username": name,
        "state": "deleted" if user is None else "disabled" if user.disabled else "active",
        "blocked_since": sso_confirmation.blocked_since(view, name, now),
        "admin": user is not None and user.admin,
        "organizations": [_membership(view, row) for row in members],
        "packages": list(_packages(view, name, members)),
        "orphaned_packages": [
            {"name": each, "next_step": orphaned_packages.command(each)}
            for each in orphaned_packages.of_user(view, name)
        ],
        "keys": [_key(view, key) for key in keys.live(view, owner, now)],
        "sessions": [
            {"kind": row.kind, "name": row.name or row.user_agent, "expires_at": row.expires_at}
            for row in view.find(Session, "owner", owner)
            if row.expires_at > now
        ],
        "approvals": [
            {"package": f"{row.repository}/{row.package}", "version": row.version}
            for row in view.scan(StagedRelease)
            if name in row.approvals
        ],
        "grants": [
            *(asdict(each.grant) for each in _active(view, created, now)),
            *map(asdict, _fetch_grants(view, name)),
        ],
    }


def _fetch_grants(view: View, username: str) -> Iterator[Grant]:
    for row in view.scan(Publisher):
        for repository, grantor in row.grantors.items():
            if grantor in (Account.format_user(username), Account.format_admin(username)):
                yield grants.from_fetch_access(row, repository)


def _membership(view: View, row: Membership) -> dict[str, object]:
    mapped = view.get(GroupRole, row.organization, row.username)
    return {"name": row.organization, "role": row.role, "groups": mapped.groups if mapped else ()}


def _packages(view: View, username: str, members: list[Membership]) -> Iterator[dict[str, object]]:
    """The packages that a user owns, and the public ones that their organizations own."""
    for row in view.find(Owner, "user", username):
        organization = governance.governing_organization(view, row.repository, row.package)
        yield {
            "name": f"{row.repository}/{row.package}",
            "level": row.level,
            "owning_organization": None,
            "command": Ownership.from_owner(row).command
            if _is_outside(view, row, organization)
            else None,
        }
    for member in members:
        if level := {"write": "maintainer", "admin": "full"}.get(member.role):
            for name in governance.list_public_packages(view, member.organization):
                yield {
                    "name": f"{PUBLIC}/{name}",
                    "level": level,
                    "owning_organization": member.organization,
                    "command": None,
                }


def _is_outside(view: View, row: Owner, organization: str | None) -> bool:
    """Whether the owner of a public package is not a member of its governing organization."""
    if row.repository != PUBLIC or organization is None or organization == row.username:
        return False
    return view.get(Membership, organization, row.username) is None


def of_public_packages(view: View) -> list[dict[str, object]]:
    """For each organization with public packages: their inherited rules and non-member owners."""
    found: list[dict[str, object]] = []
    for organization in (row.name for row in view.scan(Organization)):
        if not (names := governance.list_public_packages(view, organization)):
            continue
        rules = publishing_rules.get_rules(view, organization)
        enabled = {
            "approvals": rules.approvals,
            "secret_scan": rules.secret_scan in ("warn", "block"),
            "secret_scan_ignore": rules.secret_scan_ignore,
            "require_ci_mapping": rules.require_ci_mapping,
        }
        owners = (row for name in names for row in view.scan(Owner, PUBLIC, name))
        outside = (row for row in owners if _is_outside(view, row, organization))
        found.append(
            {
                "organization": organization,
                "packages": [f"{PUBLIC}/{name}" for name in names],
                "rules": [rule for rule, value in enabled.items() if value],
                "non_member_owners": [asdict(Ownership.from_owner(row)) for row in outside],
            }
        )
    return found


def _key(view: View, key: Key) -> dict[str, object]:
    use = view.get(KeyUse, key.lookup)
    return {
        "name": key.name,
        "permissions": [":".join(filter(None, (p.domain, p.resource))) for p in key.permissions],
        "last_used_at": use.used_at if use else None,
        "expires_at": key.revoke_at,
    }


def _active(view: View, entries: Iterable[Entry], now: datetime) -> Iterator[Entry]:
    for entry in entries:
        if isinstance(entry.row, Invitation) and not invitations.is_valid(view, entry.row, now):
            continue
        if isinstance(entry.row, Link) and not users.is_valid_link(view, entry.row, now):
            continue
        yield entry


def concerns(view: View, now: datetime) -> list[Concern]:
    """Return the grants that their creator is no longer permitted to create, with reasons."""
    found = []
    for entry in _active(view, grant_kinds.entries(view, now), now):
        grant, row, restart = entry.grant, entry.row, None
        if isinstance(row, Publisher):
            if reason := _access_problem(view, row, now):
                restart = stopped_publishers.restart_command(view, row, now)
            else:
                reason = _publisher_problem(view, row, grant, now)
        elif isinstance(row, Key) and grant.organization:
            role = key_permissions.role_to_grant(grant.organization, row.permissions)
            reason = _creator_problem(view, grant, role, now)
        else:
            reason = _creator_problem(view, grant, "admin", now)
        if reason:
            found.append(Concern(grant, reason, restart))
    return found


def list_stopped_publishers(view: View, now: datetime) -> list[Concern]:
    """Return the trusted publishers that lack access, and whose owner or a grantor SSO blocks."""
    found = []
    for row in view.scan(Publisher):
        names = publisher_authority.list_users(row)
        is_blocked = any(sso_confirmation.blocked_since(view, name, now) for name in names)
        if is_blocked and (problem := _access_problem(view, row, now)):
            found.append(Concern(grants.from_publisher(view, row), problem))
    return found


def _access_problem(view: View, row: Publisher, now: datetime) -> str | None:
    return next(publisher_authority.find_problems(view, row, now), None)


def _publisher_problem(view: View, row: Publisher, grant: Grant, now: datetime) -> str | None:
    creator = Account(grant.created_by)
    owner = view.get(Owner, row.repository, row.package, creator.name)
    is_owner = owner is not None and owner.level == "full"
    if not grant.organization:
        user = view.get(User, creator.name)
        if not creator.user or (is_owner and user and sso_confirmation.has_access(view, user, now)):
            return None
    return _creator_problem(view, grant, "read" if is_owner else "admin", now)


def _creator_problem(view: View, grant: Grant, role: str, now: datetime) -> str | None:
    if grant.created_by == Account.OPERATOR:
        return None
    if not (name := Account(grant.created_by).user):
        return "still works, but its creator is unknown"
    user, held = view.get(User, name), organizations.role_of(view, grant.organization, name)
    if user is None:
        state = "was deleted"
    elif user.disabled:
        state = "is suspended or disabled"
    elif block := sso_confirmation.describe_block(view, name, now):
        state = f"has been {block} by the SSO requirement"
    elif user.admin or organizations.role_includes(held, role):
        return None
    elif not grant.organization:
        state = "no longer administers the hub"
    else:
        state = f"does not have the {role} role" if held else "is no longer a member"
    return f"still works, but its creator {name} {state}"
