"""Relates the key of a CI job to the trusted publishers that it was issued for."""

from __future__ import annotations

from cluster import View
from hexhub.schema import Key, Permission, Publisher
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
