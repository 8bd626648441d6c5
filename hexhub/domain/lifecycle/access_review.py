"""Access reviews: what one user can reach or has granted, and the grants that need attention.

Both reports scan whole tables, so callers run them on a thread.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass
from datetime import datetime
from typing import Any

from cluster import View
from hexhub.domain.accounts import grant_kinds, grants, invitations, organizations, users
from hexhub.domain.accounts.grant_kinds import Entry
from hexhub.domain.accounts.grants import Grant
from hexhub.domain.auth import job_keys, key_permissions, keys
from hexhub.domain.trusted_publishing import publishers
from hexhub.schema import (
    PUBLIC,
    FormerUser,
    GroupRole,
    Invitation,
    Key,
    KeyUse,
    Link,
    Membership,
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


def of_user(view: View, username: str, now: datetime) -> dict[str, Any]:
    """Everything that a user can reach or has granted. Raises NotFound.

    The grants of a deleted user are still reported.
    """
    deleted = view.get(FormerUser, username.lower())
    user = None if deleted else users.find(view, username)
    name = user.username if user else username.lower()
    owner = f"user:{name}"
    members = list(view.find(Membership, "user", name))
    created = grant_kinds.created_by(view, name, now)
    return {
        "username": name,
        "state": "deleted" if user is None else "disabled" if user.disabled else "active",
        "admin": user is not None and user.admin,
        "organizations": [_membership(view, row) for row in members],
        "packages": list(_packages(view, name, members)),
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
        "grants": [asdict(each.grant) for each in _active(view, created, now)],
    }


def _membership(view: View, row: Membership) -> dict[str, object]:
    mapped = view.get(GroupRole, row.organization, row.username)
    return {"name": row.organization, "role": row.role, "groups": mapped.groups if mapped else ()}


def _packages(view: View, username: str, members: list[Membership]) -> Iterator[dict[str, object]]:
    """The packages that a user owns, and the public ones that their organizations own."""
    for row in view.find(Owner, "user", username):
        yield {"name": f"{row.repository}/{row.package}", "level": row.level, "through": None}
    for member in members:
        if level := {"write": "maintainer", "admin": "full"}.get(member.role):
            for row in view.find(Owner, "user", member.organization, PUBLIC):
                yield {"name": f"{PUBLIC}/{row.package}", "level": level, "through": row.username}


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
        grant, row = entry.grant, entry.row
        if isinstance(row, Publisher):
            row = publishers.with_current_owner(view, row)
            grant = grants.from_publisher(view, row)
            reason = _publisher_problem(view, row, grant)
        elif isinstance(row, Key) and grant.organization:
            role = key_permissions.role_to_grant(grant.organization, row.permissions)
            reason = _creator_problem(view, grant, role)
        else:
            reason = _creator_problem(view, grant, "admin")
        if reason:
            found.append(Concern(grant, reason))
    return found


def _publisher_problem(view: View, row: Publisher, grant: Grant) -> str | None:
    if row.acts_for and (problem := job_keys.owner_problem(view, row)):
        return f"cannot publish: {problem}"
    for repository in row.fetches:
        if problem := job_keys.fetch_problem(view, row, repository):
            return f"cannot fetch from {repository}: {problem}"
    kind, _, name = grant.created_by.partition(":")
    owner = view.get(Owner, row.repository, row.package, name)
    is_owner = owner is not None and owner.level == "full"
    if not grant.organization:
        user = view.get(User, name)
        if kind != "user" or (is_owner and user is not None and not user.disabled):
            return None
    return _creator_problem(view, grant, "read" if is_owner else "admin")


def _creator_problem(view: View, grant: Grant, role: str) -> str | None:
    if grant.created_by == "operator":
        return None
    kind, _, name = grant.created_by.partition(":")
    if kind != "user":
        return "still works, but its creator is unknown"
    user, held = view.get(User, name), organizations.role_of(view, grant.organization, name)
    if user is None:
        state = "was deleted"
    elif user.disabled:
        state = "is suspended or disabled"
    elif user.admin or organizations.role_includes(held, role):
        return None
    elif not grant.organization:
        state = "no longer administers the hub"
    else:
        state = f"does not have the {role} role" if held else "is no longer a member"
    return f"still works, but its creator {name} {state}"
