"""Records the claims on package names: reservations, exceptions, conflicts and former names.

`package_sources` decides which package they leave in the public repository.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import audit, change_notices, validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.domain.rules import package_sources
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import Invalid, NotFound
from hexhub.schema import (
    PUBLIC,
    AllowedName,
    CachedFile,
    FormerName,
    Organization,
    Package,
    Removed,
    ReservedName,
)

PATTERN = re.compile(r"[a-z0-9_*]{2,128}")
CLASH = "exists at the upstream; an administrator can allow it with: hexhub package allow {}/{}"
WITHHELD, FORK, SERVED = "withheld", "fork", "served"


@dataclass(frozen=True, slots=True)
class Conflict:
    """An unresolved name conflict. `state` is `hosted`, or the state of a `FormerName`."""

    repository: str
    name: str
    clash: str
    state: str = "hosted"


def _is_hosted(view: View, name: str) -> bool:
    return next(view.find(Package, "name", name), None) is not None


def is_new_fork(view: View, repository: str, name: str, clash: str) -> bool | None:
    """Return `Package.forked` for a package that is being created."""
    if clash == "exists" or view.get(AllowedName, name, repository) is not None:
        return True
    return None if clash == "unchecked" else False


def is_fork(view: View, package: Package) -> bool | None:
    """Whether a package took a name that the upstream already had, or None if no row shows it.

    An upstream package that took the name later is unrelated, or an imitation.
    """
    if package.clash == "none":
        return False
    if package.forked is not None:
        return package.forked
    allowed = view.get(AllowedName, package.name, package.repository)
    if package.yields or (allowed is not None and allowed.created_at <= package.created_at):
        return True
    # A later or missing exception proves nothing, because it may have been replaced or removed.
    return None if package.clash == "exists" else False


def remember_deleted(tx: Transaction, package: Package, now: datetime) -> None:
    """Keep withholding the name of a package. Call before its rows are deleted.

    A fork is exempt: it was published under an upstream package's name, so that package is no
    later imitation.
    """
    claims = package_sources.claims(tx, package.name)
    allowed = tx.get(AllowedName, package.name, package.repository)
    # A name with only staged or expired releases has no row that records a clash.
    is_hosted = tx.get(Package, package.repository, package.name) is not None
    was_fork = (
        "upstream" in claims.exceptions.values()
        or claims.yields(package)
        or (
            allowed is not None
            and (package.clash == "exists" or not is_hosted)
            and allowed.created_at <= package.created_at
        )
    )
    predecessor, now = tx.get(FormerName, package.name), max(now, package.updated_at)
    if was_fork and predecessor:  # a fork does not lift the protection of an earlier package
        tx.put(msgspec.structs.replace(predecessor, created_at=now))
        return
    tx.put(
        FormerName(
            name=package.name,
            repository=package.repository,
            state=FORK if was_fork else WITHHELD,
            clash=package.clash,
            unchecked_at=None if predecessor or allowed else package.unchecked_at,
            created_at=now,
        )
    )


def last_hosted_dates(view: View, yielded: Iterable[str]) -> Iterator[tuple[str, datetime]]:
    """Yield the latest date that `names` may have shown for each deleted or yielded package."""
    for row in view.scan(FormerName):
        yield row.name, row.created_at
    for name in yielded:
        if (package := view.get(Package, PUBLIC, name)) is not None:
            yield name, package.updated_at


def _renew_date(tx: Transaction, name: str, now: datetime) -> None:
    """A public package that takes its name back must not be older than the upstream's in `names`."""
    if (package := tx.get(Package, PUBLIC, name)) is not None and package.updated_at < now:
        tx.put(msgspec.structs.replace(package, updated_at=now))


def is_unrecorded(view: View, name: str) -> bool:
    """Whether a name has neither a hosted package nor a `FormerName`."""
    return view.get(FormerName, name) is None and not _is_hosted(view, name)


def backfill_former(tx: Transaction, names: Iterable[tuple[str, str]], now: datetime) -> None:
    """Record packages, as repository and name, that a release before 0.4.0 deleted.

    That release made the upstream's package available, and builds may depend on it by now.
    """
    for repository, name in names:
        if is_unrecorded(tx, name):
            cached = tx.get(CachedFile, f"packages/{name}") is not None
            state = SERVED if cached and not package_sources.is_reserved(tx, name) else WITHHELD
            clash = "exists" if cached else "none"
            tx.put(
                FormerName(
                    name=name, repository=repository, state=state, clash=clash, created_at=now
                )
            )


def delete_exception(tx: Transaction, row: AllowedName) -> None:
    """Delete the exception of a deleted package, unless it serves the upstream's package."""
    if row.wins != "upstream":
        tx.delete(row)


def move_exception(tx: Transaction, row: AllowedName, target: str) -> None:
    """Move an exception with its package, without changing which package is served."""
    tx.delete(row)
    if row.wins == "upstream" or tx.get(AllowedName, row.name, target) is None:
        tx.put(msgspec.structs.replace(row, repository=target))


def delete_organization_exception(tx: Transaction, row: AllowedName) -> None:
    """Delete an organization's exception. One that the upstream's package needs moves instead."""
    tx.delete(row)
    if (
        row.wins == "upstream"
        and package_sources.resolve(tx, row.name) is not PackageSource.UPSTREAM
    ):
        tx.put(msgspec.structs.replace(row, repository=PUBLIC))


def check_new(view: View, repository: str, name: str, clash: str) -> None:
    """Raise Invalid for a new name that exists at the upstream, unless the operator allowed it."""
    if clash == "exists" and view.get(AllowedName, name, repository) is None:
        raise Invalid({"name": CLASH.format(repository, name)})


def list_unchecked(view: View) -> list[Package]:
    """Return the packages published while the upstream was unavailable for the name check."""
    return list(view.find(Package, "clash", "unchecked"))


def list_conflicts(view: View) -> list[Conflict]:
    """Hosted and former names that the upstream has, or may have, and that are not allowed yet."""
    found = [
        Conflict(package.repository, package.name, package.clash)
        for package in view.find(Package, "clash")
        if view.get(AllowedName, package.name, package.repository) is None
    ]
    for row in view.scan(FormerName):
        if row.state == FORK or row.clash != "exists" or _is_hosted(view, row.name):
            continue
        if not view.count(AllowedName, row.name):
            # `allow` needs a repository that still exists.
            repository = row.repository if view.get(Organization, row.repository) else PUBLIC
            found.append(Conflict(repository, row.name, row.clash, row.state))
    return found


def is_unchecked_import(package: Package) -> bool:
    """Whether a public package was imported while the upstream's names were unavailable."""
    return (package.repository, package.clash, package.unchecked_at) == (PUBLIC, "unchecked", None)


def record_clash(
    tx: Transaction,
    repository: str,
    name: str,
    clash: str,
    since: datetime | None = None,
    *,
    is_copy: bool = False,
) -> None:
    """Record whether the upstream has a package's name, and a time `since` which it has had it.

    An unmodified copy always yields, or it would hide the original's releases and advisories.
    """
    package = tx.get(Package, repository, name)
    if package is not None and package.clash != clash:
        yields = is_copy or _yields(package, since)
        tx.put(msgspec.structs.replace(package, clash=clash, yields=yields))


def record_former_clash(tx: Transaction, name: str, since: datetime | None = None) -> None:
    """Record that the upstream has a former name, and a time `since` which it has had it."""
    if (row := tx.get(FormerName, name)) is not None:
        state = FORK if _yields(row, since) else row.state
        tx.put(msgspec.structs.replace(row, clash="exists", state=state))


def _yields(row: Package | FormerName, since: datetime | None) -> bool:
    """Whether a check would have refused the name. A later upstream package may be an imitation."""
    is_unchecked = row.clash == "unchecked"
    return bool(is_unchecked and since and row.unchecked_at and since < row.unchecked_at)


def check_exception(view: View, repository: str, name: str, wins: str) -> None:
    """Raise Invalid or NotFound for an exception that cannot be added."""
    validation.check(
        {
            "name": validation.package_name(name),
            "wins": None if wins in ("own", "upstream") else "is invalid",
        }
    )
    if repository != PUBLIC and view.get(Organization, repository) is None:
        raise NotFound(f"no repository {repository}")


def allow(
    tx: Transaction, origin: Origin, repository: str, name: str, wins: str, now: datetime
) -> AllowedName:
    """Allow a name to be published in a repository although the upstream has it."""
    check_exception(tx, repository, name, wins)
    row = AllowedName(name=name, repository=repository, wins=wins, created_at=now)
    tx.put(row)
    former = tx.get(FormerName, name)
    if former is not None and former.state == SERVED:  # the exception decides from now on
        tx.put(msgspec.structs.replace(former, state=WITHHELD))
    _renew_date(tx, name, now)
    if tx.get(Removed, repository, name, "") is not None:
        text = f"{repository}/{name} was removed, so it can never be published again."
        change_notices.add(tx, ChangeNotice(NoticeKind.REMOVED_NAME, text))
    _record(tx, origin, "name.allow", now, name=name, repository=repository, wins=wins)
    return row


def disallow(tx: Transaction, origin: Origin, repository: str, name: str, now: datetime) -> None:
    """Remove an exception that `allow` added. Raises NotFound."""
    row = tx.get(AllowedName, name, repository)
    if row is None:
        raise NotFound(f"{repository}/{name} was not allowed")
    tx.delete(row)
    _renew_date(tx, name, now)
    _record(tx, origin, "name.disallow", now, name=name, repository=repository)


def parse_pattern(pattern: object) -> str:
    """Return a valid pattern of names. Raises Invalid."""
    if not isinstance(pattern, str) or not PATTERN.fullmatch(pattern) or not pattern.strip("*"):
        raise Invalid({"pattern": "must be a name in lower case, with * for any characters"})
    return pattern


def reserve(tx: Transaction, origin: Origin, pattern: object, now: datetime) -> ReservedName:
    """Reserve a pattern such as `acme_*`. Matching names are never requested upstream."""
    row = ReservedName(pattern=parse_pattern(pattern), created_at=now)
    tx.put(row)
    _record(tx, origin, "name.reserve", now, pattern=row.pattern)
    return row


def release(tx: Transaction, origin: Origin, pattern: str, now: datetime) -> None:
    """Remove a reservation. Raises NotFound."""
    row = tx.get(ReservedName, pattern)
    if row is None:
        raise NotFound(f"{pattern} is not reserved")
    tx.delete(row)
    _record(tx, origin, "name.release", now, pattern=pattern)


def _record(tx: Transaction, origin: Origin, action: str, now: datetime, **what: str) -> None:
    audit.record(tx, origin, action, dict(what), now)
