"""Looks up packages, their releases and the repositories visible to an actor."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from itertools import islice
from typing import Any

import msgspec

from cluster import View
from hexhub.domain.accounts import permissions
from hexhub.domain.core.actors import Actor
from hexhub.errors import NotFound
from hexhub.formats import version
from hexhub.schema import PUBLIC, Membership, Organization, Owner, Package, Release, User

RECENT_MAX = 100
"""The number of releases inspected to find a package's publishers."""


def find(view: View, actor: Actor, repository: str, name: str) -> Package:
    """A package that this actor may see. Raises NotFound."""
    if not permissions.may_see(view, actor, repository):
        raise NotFound
    package = view.get(Package, repository, name)
    if package is None:
        raise NotFound
    return package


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


def repositories(view: View, actor: Actor) -> list[str]:
    """The repositories that this actor can see: the public one, then others by name."""
    if actor.is_job:
        others = sorted(permissions.job_repositories(actor) - {PUBLIC})
    elif actor.organization is not None:
        others = [actor.organization]
    elif actor.user is not None:
        members = view.find(Membership, "user", actor.user.username)
        others = sorted(member.organization for member in members)
    else:
        others = []
    return [PUBLIC, *(name for name in others if view.get(Organization, name))]
