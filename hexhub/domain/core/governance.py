"""The organization that governs a package: its rules apply, and its audit log has the events.

Retention policies and quotas belong to repositories instead, so a transfer never deletes releases.
"""

from __future__ import annotations

from collections.abc import Iterator

from cluster import View
from hexhub.schema import PUBLIC, Organization, Owner


def governing_organization(view: View, repository: str, name: str) -> str | None:
    """Return the repository of a private package, or the organization that owns a public one.

    An organization becomes an owner only as the sole one: by a transfer, a first release or a move.
    If stored data has two nevertheless, the first by name governs.
    """
    if repository != PUBLIC:
        return repository
    owners = (row.username for row in view.scan(Owner, PUBLIC, name))
    return next((owner for owner in owners if view.get(Organization, owner)), None)


def list_public_packages(view: View, organization: str) -> list[str]:
    """Return the names of the public packages that an organization governs."""
    owned = (row.package for row in view.find(Owner, "user", organization, PUBLIC))
    return [name for name in owned if governing_organization(view, PUBLIC, name) == organization]


def key_prefixes(view: View, organization: str) -> Iterator[tuple[str, ...]]:
    """Yield the prefixes that select an organization's rows in a table keyed by package."""
    yield (organization,)
    for name in list_public_packages(view, organization):
        yield PUBLIC, name
