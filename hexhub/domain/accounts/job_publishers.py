"""Relates the key of a CI job to the trusted publishers that it was issued for."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from cluster import Transaction, View
from hexhub.domain.core.governance import governing_organization
from hexhub.schema import PUBLIC, Key, Owner, Permission, Publisher
from hexhub.schema.access_types import Domain

PROJECT = "project:"
"""The prefix of a publisher's package name when its jobs upload a project's lock file."""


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
        and main_permission(row) in key.permissions
    ]


def main_permission(row: Publisher) -> Permission:
    """The permission to publish the publisher's package, or to upload its project's lock file."""
    domain: Domain = "project" if row.package.startswith(PROJECT) else "publish"
    resource = f"{row.repository}/{row.package.removeprefix(PROJECT)}"
    return Permission(domain=domain, resource=resource)


def remaining_permissions(view: View, key: Key) -> tuple[Permission, ...]:
    """The permissions of a job's key that one of its remaining publishers names."""
    rows = publishers_of(view, key)
    named = {main_permission(row) for row in rows}
    named |= {Permission(domain="repository", resource=name) for r in rows for name in r.fetches}
    return tuple(each for each in key.permissions if each in named)


def bind_to_creators(tx: Transaction, rows: Iterable[Publisher]) -> None:
    """Store that a full owner's publishers act for that user, before the user loses access.

    An administrator's publisher can name another owner until its first job. It would otherwise
    keep working through that owner after the administrator's removal.
    """
    for row in list(rows):
        kind, _, name = row.created_by.partition(":")
        is_bound = row.acts_for == row.created_by or row.acts_for.startswith("org:")
        if is_bound or kind != "user" or row.repository != PUBLIC:
            continue
        owner = tx.get(Owner, PUBLIC, row.package, name)
        if owner and owner.level == "full" and not governing_organization(tx, PUBLIC, row.package):
            tx.put(msgspec.structs.replace(row, acts_for=row.created_by))
