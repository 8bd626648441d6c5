"""Moves packages from one repository to another, with everything that belongs to them."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.accounts import (
    grants,
    job_publishers,
    organizations,
    publisher_authority,
    sso_confirmation,
)
from hexhub.domain.cascade import cascade
from hexhub.domain.catalog import (
    advisories,
    owners,
    packages,
    public_packages,
    publishing_rules,
    quotas,
)
from hexhub.domain.core import audit, audit_params, change_notices, name_patterns
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.domain.core.governance import governing_organization
from hexhub.domain.lifecycle import moved_settings
from hexhub.domain.operations import batches, locks
from hexhub.domain.trusted_publishing import publishers, removed_publishers
from hexhub.errors import Invalid, NotFound, StateConflict
from hexhub.schema import (
    PUBLIC,
    Account,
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
    rules: list[str] = field(default_factory=list)
    """The deny rules that followed the package."""
    managed: list[str] = field(default_factory=list)
    """The kinds of its items that hub.yaml manages."""


def move(
    tx: Transaction, origin: Origin, repository: str, name: str, target: str, now: datetime
) -> batches.Started:
    """Move a package to another repository. The result is MovedGrants. Raises NotFound, Invalid.

    No other package may depend on it, since it would not be found any more, and it may not depend
    on packages that its new readers cannot see. Only grants that are effective both before and
    after the move follow it.
    """
    operation = MovePackage(repository=repository, name=name, target=target)
    locks.require_free(tx, *operation.locks)  # an earlier move changes what `_check` finds
    _check(tx, repository, name, target, now)
    for row in job_publishers.list_covering(tx, repository, name):
        if name_patterns.is_pattern(row.package):
            text = (
                f"Jobs of {row.about or row.issuer} can create {repository}/{name} again, "
                f"through the publisher for {repository}/{row.package}."
            )
            step = "Before the next release, remove it from that job, or change its organization."
            change_notices.add(tx, ChangeNotice(NoticeKind.REMAINING_PUBLISHER, text, step))
    return batches.start(tx, origin, operation, now)


class MovePackage(batches.Operation, frozen=True, kw_only=True):
    """Moves a package in phases. Clients see only the repository that has the `Package` row.

    copy:    copy the releases and advisories, then move the `Package` row in one transaction
    reserve: copy the reserved versions, before the target accepts releases
    finish:  delete the original releases, and move the download counts and scan results
    undo:    delete the copies, if the move fails or is stopped while it copies
    """

    kind = "package move"

    repository: str
    name: str
    target: str
    phase: Literal["copy", "reserve", "finish", "undo"] = "copy"
    after: str = ""
    """The last version that this phase has copied."""
    grants: MovedGrants | None = None

    @property
    def about(self) -> str:
        return f"{self.repository}/{self.name} to {self.target}"

    @property
    def locks(self) -> tuple[str, ...]:
        both = self.repository, self.target
        closed = {"reserve": both, "finish": (self.repository,)}.get(self.phase, (self.target,))
        return (
            *(locks.package(each, self.name) for each in both),
            *(locks.publishing(each, self.name) for each in closed),
        )

    def count_items(self, view: View) -> int:
        key = self.repository, self.name
        return view.revision(Release, *key)[0] + cascade.count_versions(view, "move", *key)

    def abort(self) -> MovePackage | None:
        return replace(self, phase="undo") if self.phase == "copy" else None

    def advance(self, tx: Transaction, batch: batches.Batch) -> MovePackage | batches.Done:
        if self.phase == "undo":
            if tx.get(Package, self.target, self.name) is None:  # the rows can only be copies
                cascade.cascade_versions(tx, "remove", self.target, self.name, batch)
            return self if batch.has_more else batches.Done()
        state = self._copy_releases(tx, batch) if self.phase == "copy" else self
        if state.phase == "reserve":
            state = state._copy_reservations(tx, batch)
        if state.phase == "finish":
            # A move that began beside a 0.3.0 member, which ignored its locks, may find a new package.
            if tx.get(Package, self.repository, self.name) is None:
                for release in batch.take(tx.scan(Release, self.repository, self.name)):
                    tx.delete(release)
                    batch.done += 1
            cascade.cascade_versions(tx, "move", self.repository, self.name, batch, self.target)
        return state if batch.has_more else batches.Done("The package is moved.", state.grants)

    def _copy_releases(self, tx: Transaction, batch: batches.Batch) -> MovePackage:
        key, after = (self.repository, self.name), self.after
        if tx.get(Package, *key) is None:
            raise StateConflict(f"{self.repository}/{self.name} was removed during the move")
        for release in batch.take(tx.scan(Release, *key, after=(*key, after))):
            tx.put(replace(release, repository=self.target))
            after = release.version
            batch.done += 1
        if self.after and not batch.has_more:
            self._update_copies(tx, batch)
        if not batch.has_more:
            for advisory in batch.take(advisories.extended_to(tx, *key, self.target, batch.now)):
                tx.put(advisory)
        if batch.has_more:
            return replace(self, after=after)
        if self.after:
            _check(tx, *key, self.target, batch.now)
        grants = _switch(tx, batch.origin, *key, self.target, batch.now)
        return replace(self, phase="reserve", after="", grants=grants)

    def _update_copies(self, tx: Transaction, batch: batches.Batch) -> None:
        """Repeat the changes that the package received while it was copied."""
        originals = tx.scan(Release, self.repository, self.name)
        wanted = {row.version: replace(row, repository=self.target) for row in originals}
        copies = {row.version: row for row in tx.scan(Release, self.target, self.name)}
        outdated = (each for each in wanted | copies if wanted.get(each) != copies.get(each))
        for version in batch.take(outdated):
            if version in wanted:
                tx.put(wanted[version])
            else:
                cascade.delete(tx, copies[version], batch.now)

    def _copy_reservations(self, tx: Transaction, batch: batches.Batch) -> MovePackage:
        key, after = (self.repository, self.name), self.after
        for row in batch.take(tx.scan(Removed, *key, after=(*key, after))):
            if tx.get(Removed, self.target, self.name, row.version) is None:
                tx.put(replace(row, repository=self.target))
            after = row.version
        return replace(self, after=after) if batch.has_more else replace(self, phase="finish")


def _switch(
    tx: Transaction, origin: Origin, repository: str, name: str, target: str, now: datetime
) -> MovedGrants:
    """The visible part of a move: the package, its settings and its grants."""
    package = tx.get(Package, repository, name)
    assert package is not None
    former = governing_organization(tx, repository, name)
    former_publishers = moved_settings.publisher_names(tx, repository, name)
    fetched = {row.id: row.fetches for row in publishers.of_package(tx, repository, name)}
    dropped = [
        *_drop_publishers(tx, origin, package, target, now),
        *_drop_owners(tx, package, target),
    ]
    has_full_owner = any(row.level == owners.FULL for row in owners.all_of(tx, package))
    if target == PUBLIC and has_full_owner:  # no organization governs it afterward
        publishing_rules.retain_inherited(tx, origin, package, now)
    moved = packages.with_changes(package, now, repository=target)
    size = sum(row.size for row in tx.scan(Release, repository, name))
    quotas.charge(tx, repository, size=-size, packages=-1)
    quotas.charge(tx, target, size=size, packages=1)
    tx.delete(package)
    tx.put(moved)
    # Indexes and project checks watch releases, and must look at both repositories again.
    if (first := next(tx.scan(Release, repository, name), None)) is not None:
        tx.delete(first)
        tx.put(replace(first, repository=target))
    if target == PUBLIC and not has_full_owner:
        tx.put(Owner(repository=PUBLIC, package=name, username=repository))
    cascade.cascade_package(tx, "move", repository, name, now, target)
    if repository == PUBLIC:  # now that it is private, an omitted organization must be refused
        public_packages.refuse_name(tx, origin, name, now)
    if target == PUBLIC:
        publisher_authority.set_first_owner(tx, name, now)
    if publishing_rules.get_rules(tx, target, name).trusted_only:
        publishing_rules.set_trusted_only(tx, target, name, True, now)
    for row in publishers.of_package(tx, target, name):
        lost = (each for each in fetched.get(row.id, ()) if each not in row.fetches)
        dropped += [f"access of publisher {row.about or row.issuer} to {each}" for each in lost]
    left = job_publishers.list_covering(tx, repository, name)
    dropped += [
        f"publisher {row.about or row.issuer} of {repository}/{row.package}" for row in left
    ]
    result = MovedGrants(
        [row.username for row in owners.all_of(tx, moved)],
        [row.about or row.issuer for row in job_publishers.list_covering(tx, target, name)],
        dropped,
        *moved_settings.move(tx, origin, repository, name, target, former_publishers, now),
    )
    params = {"package": audit_params.package(moved), "from": repository, "to": target}
    if former != governing_organization(tx, target, name):
        audit.record(tx, origin, "package.move", params, now, package=package, organization=former)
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
    for row in publishers.of_package(tx, package.repository, package.name):
        label = row.about or row.issuer
        if publisher_authority.owner_problem(tx, row, now) or not _may_follow(tx, row, target, now):
            publishers.remove(tx, origin, row.repository, row.package, row.id, now)
            dropped.append(f"publisher {label}")
            continue
        removed_publishers.record(tx, row, now)  # an outdated file must not create it here again
        ended = [n for n in row.fetches if publisher_authority.fetch_problem(tx, row, n, now)]
        grantors = {name: row.grantors[name] for name in row.fetches if name not in ended}
        tx.put(replace(row, fetches=tuple(grantors), grantors=grantors))
    return dropped


def _may_follow(view: View, row: Publisher, target: str, now: datetime) -> bool:
    """Whether a publisher's owner and creator may give its jobs access to the whole target."""
    if target == PUBLIC or row.acts_for == Account.format_org(target):
        return True
    # The target becomes the owner, so nothing that later happens to this user stops the publisher.
    owner = Account(row.acts_for).user
    if owner and organizations.role_of(view, target, owner) is None:
        return False
    creator = grants.creator(view, row.created_by, row.created_at)
    if creator == Account.OPERATOR:
        return True
    user = view.get(User, Account(creator).name)
    if user is None or not sso_confirmation.has_access(view, user, now):
        return False
    is_member = organizations.role_of(view, target, user.username) is not None
    return is_member or (row.privileged and user.admin)


def _check(tx: Transaction, repository: str, name: str, target: str, now: datetime) -> None:
    """Raise NotFound or Invalid unless the package can move now."""
    if tx.get(Package, repository, name) is None:
        raise NotFound
    for each in {repository, target} - {PUBLIC}:
        organizations.find(tx, each)
    cascade.clear_unowned_name(tx, target, name, now)
    if tx.get(Package, target, name) is not None:
        raise Invalid({"name": "has already been taken"})
    if tx.get(Removed, target, name, "") is not None:
        raise Invalid({"name": "is reserved"})
    releases = list(tx.scan(Release, repository, name))
    versions = {release.version for release in releases}
    for removed in tx.scan(Removed, target, name):
        if removed.version in versions:
            raise Invalid({"version": f"{removed.version} is reserved in {target}"})
    _check_dependencies(tx, releases, repository, name, target)
    moved_settings.deny_rules(tx, repository, name, target)
    cascade.check_move(tx, repository, name, target)
    public_packages.check_new(tx, target, name)
    quotas.check(tx, target, size=sum(release.size for release in releases), new_package=True)


def _check_dependencies(
    view: View, releases: list[Release], repository: str, name: str, target: str
) -> None:
    dependants = {
        f"{each.repository}/{each.package}"
        for each in view.find(Release, "requires", f"{repository}/{name}")
        if each.package != name or each.repository not in (repository, target)
    }
    if dependants:
        listed = ", ".join(sorted(dependants)[:10])
        raise Invalid({"name": f"other packages depend on it: {listed}"})
    unseen = {
        f"{one.repository}/{one.package}"
        for release in releases
        for one in release.requirements
        if one.repository not in (PUBLIC, target)
    }
    if unseen:
        raise Invalid({"name": f"depends on private packages: {', '.join(sorted(unseen)[:10])}"})
