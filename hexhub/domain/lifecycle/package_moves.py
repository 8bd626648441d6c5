"""Moves packages from one repository to another, with everything that belongs to them."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import grants, organizations
from hexhub.domain.auth import job_keys
from hexhub.domain.cascade import cascade
from hexhub.domain.catalog import owners, packages, publishing_rules, quotas
from hexhub.domain.core import audit, audit_params
from hexhub.domain.core.audit import Origin
from hexhub.domain.trusted_publishing import publishers
from hexhub.errors import Invalid, NotFound
from hexhub.schema import (
    PUBLIC,
    Owner,
    Package,
    Publisher,
    Release,
    Removed,
    User,
)


@dataclass(frozen=True, slots=True)
class MovedGrants:
    """The owners and trusted publishers after a move, and the grants that it dropped."""

    owners: list[str]
    publishers: list[str]
    dropped: list[str]


def move(
    tx: Transaction, origin: Origin, repository: str, name: str, target: str, now: datetime
) -> MovedGrants:
    """Move a package to another repository. Raises NotFound, Invalid.

    No other package may depend on it, since it would not be found any more, and it may not depend
    on packages that its new readers cannot see. Only grants that are effective both before and
    after the move follow it.
    """
    package = tx.get(Package, repository, name)
    if package is None:
        raise NotFound
    if target != PUBLIC:
        organizations.find(tx, target)
    cascade.clear_unowned_name(tx, target, name, now)
    _check(tx, repository, name, target)
    dropped = [
        *_drop_publishers(tx, origin, package, target, now),
        *_drop_owners(tx, package, target),
    ]
    moved = packages.with_changes(package, now, repository=target)
    size = sum(row.size for row in tx.scan(Release, repository, name))
    quotas.charge(tx, repository, size=-size, packages=-1)
    quotas.charge(tx, target, size=size, packages=1)
    tx.delete(package)
    tx.put(moved)
    if target == PUBLIC and all(row.level != owners.FULL for row in owners.all_of(tx, package)):
        tx.put(Owner(repository=PUBLIC, package=name, username=repository))
    cascade.cascade_package(tx, "move", repository, name, now, target)
    if publishing_rules.get_rules(tx, target, name).trusted_only:
        publishing_rules.set_trusted_only(tx, target, name, True, now)
    result = MovedGrants(
        [row.username for row in owners.all_of(tx, moved)],
        [row.about or row.issuer for row in publishers.of_package(tx, target, name)],
        dropped,
    )
    params = {"package": audit_params.package(moved), "from": repository, "to": target}
    audit.record(tx, origin, "package.move", params, now, package=package)
    audit.record(tx, origin, "package.move", params, now, package=moved)
    return result


def _drop_owners(tx: Transaction, package: Package, target: str) -> list[str]:
    """Delete the owners that do not follow. A former member's row is retained for some days."""
    dropped = []
    private = {package.repository, target} - {PUBLIC}
    for row in owners.all_of(tx, package):
        user = tx.get(User, row.username)
        if user is None and row.username in private:
            continue  # the organization owns everything in its repository
        is_member = all(organizations.role_of(tx, name, row.username) for name in private)
        if not is_member or (user is not None and user.disabled):
            tx.delete(row)
            dropped.append(f"owner {row.username}")
    return dropped


def _drop_publishers(
    tx: Transaction, origin: Origin, package: Package, target: str, now: datetime
) -> list[str]:
    """Remove the publishers that do not follow, and fetch access that has already ended."""
    dropped = []
    for stored in publishers.of_package(tx, package.repository, package.name):
        row, label = publishers.with_current_owner(tx, stored), stored.about or stored.issuer
        if job_keys.owner_problem(tx, row) or not _may_follow(tx, row, target):
            publishers.remove(tx, origin, row.repository, row.package, row.id, now)
            dropped.append(f"publisher {label}")
        elif ended := [each for each in row.fetches if job_keys.fetch_problem(tx, row, each)]:
            fetches = tuple(each for each in row.fetches if each not in ended)
            tx.put(msgspec.structs.replace(stored, fetches=fetches))
            dropped += [f"access of publisher {label} to {each}" for each in ended]
    return dropped


def _may_follow(view: View, row: Publisher, target: str) -> bool:
    """Whether a publisher's creator may give its jobs access to the whole target."""
    creator = grants.creator(view, row.created_by, row.created_at)
    if target == PUBLIC or row.acts_for == f"org:{target}" or creator == "operator":
        return True
    user = view.get(User, creator.partition(":")[2])
    if user is None or user.disabled:
        return False
    is_member = organizations.role_of(view, target, user.username) is not None
    return is_member or (row.privileged and user.admin)


def _check(view: View, repository: str, name: str, target: str) -> None:
    if view.get(Package, target, name) is not None:
        raise Invalid({"name": "has already been taken"})
    if view.get(Removed, target, name, "") is not None:
        raise Invalid({"name": "is reserved"})
    for removed in view.scan(Removed, target, name):
        if view.get(Release, repository, name, removed.version) is not None:
            raise Invalid({"version": f"{removed.version} is reserved in {target}"})
    dependants = {
        f"{each.repository}/{each.package}"
        for each in view.find(Release, "requires", f"{repository}/{name}")
        if (each.repository, each.package) != (repository, name)
    }
    if dependants:
        listed = ", ".join(sorted(dependants)[:10])
        raise Invalid({"name": f"other packages depend on it: {listed}"})
    unseen = {
        f"{one.repository}/{one.package}"
        for release in view.scan(Release, repository, name)
        for one in release.requirements
        if one.repository not in (PUBLIC, target)
    }
    if unseen:
        raise Invalid({"name": f"depends on private packages: {', '.join(sorted(unseen)[:10])}"})
