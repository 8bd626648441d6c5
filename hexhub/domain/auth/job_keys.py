"""The keys of CI jobs, and the permissions that trusted publishers give them.

Anyone can name any source repository in a publisher, so one job may match publishers of unrelated
owners. The job gets one secret, stored as one key row per owner. Each owner sees and revokes only
its own row.
"""

from __future__ import annotations

from datetime import datetime
from itertools import takewhile

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import grants, permissions
from hexhub.domain.core.actors import Actor
from hexhub.schema import PUBLIC, Key, Membership, Organization, Owner, Permission, Publisher, User

PROJECT = "project:"
"""The prefix of a publisher's package name when its jobs upload a project's lock file."""


def row_lookup(lookup: str, position: int) -> str:
    """Return the table key of a CI job's key row: `lookup`, then `lookup.001` and so on.

    Earlier releases find only the first row.
    """
    return f"{lookup}.{position:03d}" if position else lookup


def rows_of_secret(view: View, lookup: str) -> list[Key]:
    """All key rows that share a secret with this lookup. Only a CI job has several."""
    lookup = lookup.partition(".")[0]
    first = view.get(Key, lookup)
    if first is not None and first.provenance is None:
        return [first]
    following = view.scan(Key, after=(lookup,))
    others = takewhile(lambda key: key.lookup.startswith(f"{lookup}."), following)
    return [first, *others] if first else list(others)


def reference(row: Publisher) -> str:
    """Return a trusted publisher's `repository/package/id`, as stored in `Key.publishers`."""
    return f"{row.repository}/{row.package}/{row.id}"


def publishers_of(view: View, key: Key) -> list[Publisher]:
    """The publishers that a job's key row was issued for and that still exist."""
    if key.publishers or key.provenance is None:
        found = (view.get(Publisher, *each.split("/")) for each in key.publishers)
        return [row for row in found if row is not None]
    # A key issued by an earlier release names only its packages and its source repository.
    source = (key.provenance.repository or "").casefold()
    repositories = {(given.resource or "").partition("/")[0] for given in key.permissions}
    return [
        row
        for repository in sorted(repositories)
        for row in view.scan(Publisher, repository)
        if row.acts_for == key.owner
        and row.about in ("", source)
        and _main_permission(row) in key.permissions
    ]


def permissions_of(view: View, row: Publisher) -> tuple[Permission, ...]:
    """The permissions that a publisher currently gives its jobs."""
    names = (name for name in row.fetches if fetch_problem(view, row, name) is None)
    fetches = (Permission(domain="repository", resource=name) for name in names)
    return (_main_permission(row), *fetches)


def _main_permission(row: Publisher) -> Permission:
    domain = "project" if row.package.startswith(PROJECT) else permissions.PUBLISH
    resource = f"{row.repository}/{row.package.removeprefix(PROJECT)}"
    return Permission(domain=domain, resource=resource)


def fetch_problem(view: View, row: Publisher, repository: str) -> str | None:
    """Why a publisher's jobs may not fetch from a repository that it names; None if they may."""
    # Earlier releases accepted a publisher without checking the key that added it.
    key = grants.key_used(view, row.created_by, row.created_at)
    if key and not row.privileged and not permissions.could_delegate_fetch(key, repository):
        return f"the key that added it has no access to {repository}"
    if row.acts_for == f"org:{repository}" or row.created_by in ("operator", f"org:{repository}"):
        return None
    # This organization neither sees nor owns the publisher, so the access ends with its creator's.
    name = row.created_by.partition(":")[2]
    user = view.get(User, name)
    privileged = row.privileged or (
        key and permissions.allows(Actor(key=key), permissions.HUB_CONFIG)
    )
    is_member = view.get(Membership, repository, name) is not None
    if user and not user.disabled and (is_member or (privileged and user.admin)):
        return None
    return f"its creator no longer has access to {repository}"


def owner_problem(view: View, row: Publisher) -> str | None:
    """Why the account that a publisher acts for cannot publish the package; None if it can."""
    if row.repository != PUBLIC:
        return None
    name = row.acts_for.partition(":")[2]
    if not name:
        return "the package does not exist yet: publish its first release manually"
    owner = view.get(Owner, row.repository, row.package, name)
    if owner is None or (owner.level != "full" and view.get(Organization, name) is None):
        return f"{name}, who added this publisher, is no longer a full owner: add it again"
    user = view.get(User, name)
    if user is not None and user.disabled:
        return f"{name}, who added this publisher, is suspended: another owner must add it again"
    return None


def delete_publisher(tx: Transaction, row: Publisher, now: datetime) -> None:
    """Delete a publisher and withdraw its permissions from running jobs."""
    affected = [
        key
        for key in tx.find(Key, "owner", row.acts_for)
        if not key.revoked(now) and row in publishers_of(tx, key)
    ]
    tx.delete(row)
    for key in affected:
        granted = {each for other in publishers_of(tx, key) for each in permissions_of(tx, other)}
        if remaining := tuple(each for each in key.permissions if each in granted):
            tx.put(msgspec.structs.replace(key, permissions=remaining, updated_at=now))
        else:
            tx.put(msgspec.structs.replace(key, revoke_at=now, updated_at=now))
