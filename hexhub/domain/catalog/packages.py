"""Looks up packages and their releases for a viewer."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from itertools import islice
from typing import Any

import msgspec

from cluster import View
from hexhub.domain.accounts import viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.errors import NotFound
from hexhub.formats.packages import version
from hexhub.schema import PUBLIC, Membership, Owner, Package, Release, User

RECENT_MAX = 100
"""The number of releases inspected to find a package's publishers."""


def get(view: View, viewer: Viewer, repository: str, name: str) -> Package | None:
    """Return a hosted package, or None if it is missing or hidden from the viewer."""
    if not viewers.may_see(view, viewer, repository, name):
        return None
    return view.get(Package, repository, name)


def find(view: View, viewer: Viewer, repository: str, name: str) -> Package:
    """Return a hosted package that the viewer may see. Raises NotFound."""
    package = get(view, viewer, repository, name)
    if package is None:
        raise NotFound
    return package


def get_visible_release(
    view: View, viewer: Viewer, repository: str, name: str, version: str
) -> Release | None:
    """Return a published release, or None if it is missing or hidden from the viewer."""
    if not viewers.may_see(view, viewer, repository, name):
        return None
    return get_release(view, repository, name, version)


def get_release(view: View, repository: str, name: str, version: str) -> Release | None:
    """A published release. The releases of a name without a package are being moved or removed."""
    if view.get(Package, repository, name) is None:
        return None
    return view.get(Release, repository, name, version)


def with_changes(package: Package, now: datetime, **changes: Any) -> Package:
    """Return a copy of the package with `changes` and a new `updated_at`.

    The timestamp never decreases, even with clock skew between nodes. Otherwise a mirror would
    reject `names` as a replay.
    """
    return msgspec.structs.replace(package, updated_at=max(now, package.updated_at), **changes)


def reachable(view: View, repository: str, names: Iterable[str]) -> list[str]:
    """Select the users and organizations that may receive email about a repository's packages.

    A user who leaves an SSO group remains an owner during the grace period, but has no access.
    Suspended users are left out too, so that the caller falls back to other recipients.
    """

    def is_reachable(name: str) -> bool:
        user = view.get(User, name)
        if user is not None and user.disabled:
            return False
        return repository in (PUBLIC, name) or view.get(Membership, repository, name) is not None

    return [name for name in names if is_reachable(name)]


def reachable_owners(view: View, repository: str, name: str) -> list[str]:
    """Return the owners who may receive email about a package."""
    return reachable(view, repository, [row.username for row in view.scan(Owner, repository, name)])


def notification_recipients(view: View, package: Package) -> list[str]:
    """Return the users and organizations to notify about a package.

    These are its owners or, for a private package without owners, the members who published it.
    """
    owners = reachable_owners(view, package.repository, package.name)
    if owners or package.repository == PUBLIC:
        return owners
    rows = islice(view.scan(Release, package.repository, package.name, reverse=True), RECENT_MAX)
    publishers = dict.fromkeys(row.publisher for row in rows if row.publisher)
    return reachable(view, package.repository, publishers)


def latest(releases_: Iterable[Release]) -> Release | None:
    """From releases sorted newest first: the newest stable one, else the newest."""
    releases_ = list(releases_)
    return latest_stable(releases_) or next(iter(releases_), None)


def latest_stable(releases_: Iterable[Release]) -> Release | None:
    """From releases sorted newest first: the newest that is not a pre-release."""
    return next((r for r in releases_ if version.is_stable(r.version)), None)
