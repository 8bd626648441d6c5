"""Permanent removal of an organization with its packages, members and keys."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from itertools import chain

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.accounts import organizations
from hexhub.domain.cascade import cascade
from hexhub.domain.catalog import owners
from hexhub.domain.core import audit, audit_params
from hexhub.domain.core.audit import Origin
from hexhub.domain.lifecycle import removals
from hexhub.domain.operations import batches, upstreams
from hexhub.errors import Invalid
from hexhub.schema import (
    PUBLIC,
    Account,
    ExpiredRelease,
    FormerUser,
    Key,
    Membership,
    Organization,
    Owner,
    Package,
    Policy,
    Release,
    Removed,
    StagedRelease,
)


@dataclass(frozen=True, slots=True)
class RemovalPreview:
    """The data that is deleted together with an organization."""

    packages: tuple[str, ...]
    members: tuple[str, ...]
    keys: int
    policies: int
    left_without_owner: tuple[str, ...]
    """Public packages that would have no full owner: they must be transferred first."""


def preview(view: View, name: str) -> RemovalPreview:
    """List the data that removing an organization would delete. Slow. Raises NotFound."""
    organizations.find(view, name)
    names = {package.name for package in view.scan(Package, name)}
    names |= {row.package for row in view.scan(StagedRelease, name)}
    names |= {row.package for row in view.scan(ExpiredRelease, name)}
    return RemovalPreview(
        packages=tuple(sorted(names)),
        members=tuple(member.username for member in view.scan(Membership, name)),
        keys=sum(1 for _ in view.find(Key, "owner", Account.format_org(name))),
        policies=view.count(Policy, name),
        left_without_owner=_left_without_owner(view, name),
    )


def _left_without_owner(view: View, name: str) -> tuple[str, ...]:
    def is_needed(owner: Owner) -> bool:
        others = [row for row in view.scan(Owner, PUBLIC, owner.package) if row != owner]
        is_last_full = owner.level == owners.FULL and all(r.level != owners.FULL for r in others)
        return is_last_full or not others

    return tuple(row.package for row in view.find(Owner, "user", name, PUBLIC) if is_needed(row))


def remove(
    tx: Transaction, origin: Origin, name: str, reason: object, now: datetime
) -> batches.Started:
    """Remove an organization. Raises NotFound, Invalid.

    Every permission check reads the organization's row, so deleting it first ends all access.
    """
    organization, text = organizations.find(tx, name), removals.parse_reason(reason)
    if needed := _left_without_owner(tx, name):
        role = (
            "full owner" if any(tx.count(Owner, PUBLIC, each) > 1 for each in needed) else "owner"
        )
        listed = ", ".join(needed[:10])
        raise Invalid({"organization": f"is the only {role} of public packages: {listed}"})
    if mirrored := upstreams.of_organization(tx, name):
        problem = (
            f"has the upstream {mirrored[0].name}: remove it with `hexhub vendor remove`, or "
            "move it with `hexhub vendor set --org`"
        )
        raise Invalid({"organization": problem})
    for owner in tx.find(Owner, "user", name):
        if owner.repository != name:
            tx.delete(owner)
    tx.delete(organization)
    tx.put(FormerUser(username=name, deleted_at=now))
    operation = RemoveOrganization(
        organization=organization, reason=text, administrators=removals.administrators(tx, name)
    )
    params = {"organization": audit_params.organization(organization), "reason": text}
    started = batches.start(tx, origin, operation, now)
    audit.record(tx, origin, "organization.delete", params, now, organization=name)
    return started


class RemoveOrganization(batches.Operation, frozen=True, kw_only=True):
    """Removes the packages of a deleted organization one by one, and then its other rows."""

    kind = "org delete"

    organization: Organization
    reason: str
    administrators: tuple[str, ...]
    removal: removals.RemovePackage | None = None

    @property
    def about(self) -> str:
        return self.organization.name

    def advance(self, tx: Transaction, batch: batches.Batch) -> RemoveOrganization | batches.Done:
        removal = self.removal
        while removal := removal or self._withdraw_next(tx, batch):
            # Unlike a single removal, this is safe with older members: the repository is gone.
            published = batch.take(tx.scan(Release, removal.repository, removal.name))
            removal.delete_rows(tx, batch, published)
            if batch.has_more:
                return replace(self, removal=replace(removal, is_first_batch=False))
            removal = None
        if not batch.has_more:
            batch.done += cascade.delete_children(tx, self.organization, batch.now, batch)
        if batch.has_more:
            return replace(self, removal=None)
        return batches.Done("The organization is removed.")

    def _withdraw_next(
        self, tx: Transaction, batch: batches.Batch
    ) -> removals.RemovePackage | None:
        repository = self.organization.name
        names = chain(
            (row.name for row in tx.scan(Package, repository)),
            (row.package for row in tx.scan(StagedRelease, repository)),
            (row.package for row in tx.scan(ExpiredRelease, repository)),
        )
        name = next(batch.take(names), None)
        if name is None:
            return None
        package = removals.package_or_placeholder(tx, repository, name, batch.now)
        is_new = tx.get(Package, repository, name) or not tx.get(Removed, repository, name, "")
        if is_new:
            removals.withdraw(
                tx, batch.origin, package, self.reason, self.administrators, batch.now
            )
        return removals.RemovePackage(
            repository=repository, name=name, reason=self.reason, is_first_batch=bool(is_new)
        )
