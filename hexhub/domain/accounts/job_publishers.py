"""Relates the key of a CI job to the trusted publishers that it was issued for."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from cluster import View
from hexhub.domain.core import name_patterns, validation
from hexhub.domain.core.name_patterns import PROJECT
from hexhub.schema import PUBLIC, Key, Permission, Publisher
from hexhub.schema.access_types import Domain

TARGET_LENGTH_MAX = len(PROJECT) + validation.NAME_LENGTH_MAX


def list_covering(view: View, repository: str, package: str) -> list[Publisher]:
    """The publishers whose jobs may publish a package: its own, then those with a pattern."""
    has_patterns = repository != PUBLIC and len(package) <= TARGET_LENGTH_MAX
    targets = name_patterns.list_covering(package) if has_patterns else [package]
    return [row for target in targets for row in view.scan(Publisher, repository, target)]


def list_overlapping(view: View, repository: str, target: str) -> list[Publisher]:
    """Like `list_covering`. For a pattern, also the publishers of the names that it covers."""
    rows = list_covering(view, repository, target)
    if name_patterns.is_pattern(target):
        others = (row for row in view.scan(Publisher, repository) if row.package != target)
        rows += (row for row in others if name_patterns.covers(target, row.package))
    return rows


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


def includes(given: Permission, wanted: Permission) -> bool:
    """Whether a publisher's permission is `wanted`, or has a pattern that covers it."""
    is_covered = name_patterns.covers_resource(given.resource, wanted.resource)
    return given.domain == wanted.domain and is_covered


def select_issued(given: Iterable[Permission], issued: Collection[Permission]) -> list[Permission]:
    """Return the permissions of a job's key that a publisher's permissions include.

    With workload identity, a pattern issues the permission for only one of its packages.
    """
    found = []
    for own in given:
        if own in issued:
            found.append(own)
        elif name_patterns.is_pattern(own.resource or ""):
            found += (each for each in issued if includes(own, each))
    return found


def remaining_permissions(view: View, key: Key) -> tuple[Permission, ...]:
    """The permissions of a job's key that one of its remaining publishers names."""
    rows = publishers_of(view, key)
    named = {main_permission(row) for row in rows}
    named |= {Permission(domain="repository", resource=name) for r in rows for name in r.fetches}
    remaining = set(select_issued(named, set(key.permissions)))
    return tuple(each for each in key.permissions if each in remaining)
