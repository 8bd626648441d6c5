"""Moves packages from one repository to another, with everything that belongs to them."""

from __future__ import annotations

from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.accounts import grants, organizations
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
)


def move(
    tx: Transaction, origin: Origin, repository: str, name: str, target: str, now: datetime
) -> Package:
    """Move a package to another repository. Raises NotFound, Invalid.

    No other package may depend on it, since it would not be found any more, and it may not depend
    on packages that its new readers cannot see. Owners who are not members there lose their
    ownership and their trusted publishers.
    """
    package = tx.get(Package, repository, name)
    if package is None:
        raise NotFound
    if target != PUBLIC:
        organizations.find(tx, target)
    cascade.clear_unowned_name(tx, target, name, now)
    _check(tx, repository, name, target)
    for publisher in publishers.of_package(tx, repository, name):
        if not _may_follow(tx, publisher, target):
            publishers.remove(tx, origin, repository, name, publisher.id, now)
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
    params = {"package": audit_params.package(moved), "from": repository, "to": target}
    audit.record(tx, origin, "package.move", params, now, package=package)
    audit.record(tx, origin, "package.move", params, now, package=moved)
    return moved


def _may_follow(view: View, row: Publisher, target: str) -> bool:
    """Whether a publisher moves with its package. Its jobs could read the whole target."""
    creator = grants.creator(view, row.created_by, row.created_at)
    return (
        target == PUBLIC
        or row.acts_for == f"org:{target}"
        or row.privileged
        or creator == "operator"
        or organizations.role_of(view, target, creator.partition(":")[2]) is not None
    )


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
