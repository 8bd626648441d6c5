"""Dependency confusion protection: reserved names, and name clashes with the upstream.

A name that is reserved, or was ever published in a local repository, is never requested upstream.
The request would disclose the name, and the response could be an attacker's package.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Set
from dataclasses import dataclass
from datetime import datetime
from fnmatch import fnmatchcase, translate

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import audit, validation
from hexhub.domain.core.audit import Origin
from hexhub.errors import Invalid, NotFound
from hexhub.schema import (
    PUBLIC,
    AllowedName,
    CachedFile,
    FormerName,
    Organization,
    Package,
    ReservedName,
)

PATTERN = re.compile(r"[a-z0-9_*]{2,128}")
CLASH = "exists at the upstream; an administrator can allow it"
WITHHELD, FORK, SERVED = "withheld", "fork", "served"


@dataclass(frozen=True, slots=True)
class Conflict:
    """An unresolved name conflict. `state` is `hosted`, or the state of a `FormerName`."""

    repository: str
    name: str
    clash: str
    state: str = "hosted"


def is_withheld(view: View, name: str) -> bool:
    """Whether this name must never be requested from the upstream. Nothing else decides this."""
    # Upstream names may contain capitals, which could be used to imitate a local name.
    lower = name.lower()
    if _upstream_wins(view, lower):
        return False
    if reserved(view, lower) or _is_hosted(view, lower):
        return True
    former = view.get(FormerName, lower)
    return former is not None and former.state == WITHHELD


def withheld_among(view: View, names: Iterable[str], ours: Set[str]) -> set[str]:
    """Apply `is_withheld` to many names. `ours` has at least the names of all hosted packages."""
    former = {row.name for row in view.scan(FormerName)}
    patterns = [translate(row.pattern) for row in view.scan(ReservedName)]
    matches = re.compile("|".join(patterns)).match if patterns else lambda name: None
    return {
        name
        for name in names
        if (lower := name.lower()) in ours or lower in former or matches(lower)
        if is_withheld(view, lower)
    }


def _upstream_wins(view: View, name: str) -> bool:
    return any(row.wins == "upstream" for row in view.scan(AllowedName, name))


def _is_hosted(view: View, name: str) -> bool:
    return next(view.find(Package, "name", name), None) is not None


def remember_deleted(tx: Transaction, package: Package, now: datetime) -> None:
    """Keep withholding the name of a package. Call before its rows are deleted.

    A fork is exempt: the administrator allowed it to be published under an upstream package's
    name, so that package is no later imitation.
    """
    allowed = tx.get(AllowedName, package.name, package.repository)
    # A name with only staged or expired releases has no row that records a clash.
    is_hosted = tx.get(Package, package.repository, package.name) is not None
    is_fork = _upstream_wins(tx, package.name) or (
        allowed is not None
        and (package.clash == "exists" or not is_hosted)
        and allowed.created_at <= package.created_at
    )
    if is_fork and tx.get(FormerName, package.name) is not None:
        return  # a fork does not lift the protection of an earlier package
    tx.put(
        FormerName(
            name=package.name,
            repository=package.repository,
            state=FORK if is_fork else WITHHELD,
            clash=package.clash,
            created_at=now,
        )
    )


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
            state = SERVED if cached and not reserved(tx, name) else WITHHELD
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
    if row.wins == "upstream" and is_withheld(tx, row.name):
        tx.put(msgspec.structs.replace(row, repository=PUBLIC))


def reserved(view: View, name: str) -> bool:
    """Whether a lower-case name matches a reserved pattern."""
    return any(fnmatchcase(name, row.pattern) for row in view.scan(ReservedName))


def preferred(view: View) -> frozenset[str]:
    """Return the names that are served from the upstream although a local package exists."""
    return frozenset(row.name for row in view.scan(AllowedName) if row.wins == "upstream")


def check_new(view: View, repository: str, name: str, clash: str) -> None:
    """Raise Invalid for a new name that exists at the upstream, unless the operator allowed it."""
    if clash == "exists" and view.get(AllowedName, name, repository) is None:
        raise Invalid({"name": CLASH})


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


def record_clash(tx: Transaction, repository: str, name: str, clash: str) -> None:
    """Record whether the upstream has a package's name."""
    package = tx.get(Package, repository, name)
    if package is not None and package.clash != clash:
        tx.put(msgspec.structs.replace(package, clash=clash))


def record_former_clash(tx: Transaction, name: str) -> None:
    """Record that the upstream has a former name."""
    if (row := tx.get(FormerName, name)) is not None:
        tx.put(msgspec.structs.replace(row, clash="exists"))


def allow(
    tx: Transaction, origin: Origin, repository: str, name: str, wins: str, now: datetime
) -> AllowedName:
    """Allow a name to be published in a repository although the upstream has it."""
    validation.check(
        {
            "name": validation.package_name(name),
            "wins": None if wins in ("own", "upstream") else "is invalid",
        }
    )
    if repository != PUBLIC and tx.get(Organization, repository) is None:
        raise NotFound(f"no repository {repository}")
    row = AllowedName(name=name, repository=repository, wins=wins, created_at=now)
    tx.put(row)
    former = tx.get(FormerName, name)
    if former is not None and former.state == SERVED:  # the exception decides from now on
        tx.put(msgspec.structs.replace(former, state=WITHHELD))
    _record(tx, origin, "name.allow", now, name=name, repository=repository, wins=wins)
    return row


def disallow(tx: Transaction, origin: Origin, repository: str, name: str, now: datetime) -> None:
    """Remove an exception that `allow` added. Raises NotFound."""
    row = tx.get(AllowedName, name, repository)
    if row is None:
        raise NotFound(f"{repository}/{name} was not allowed")
    tx.delete(row)
    _record(tx, origin, "name.disallow", now, name=name, repository=repository)


def reserve(tx: Transaction, origin: Origin, pattern: object, now: datetime) -> ReservedName:
    """Reserve a pattern such as `acme_*`. Matching names are never requested upstream."""
    if not isinstance(pattern, str) or not PATTERN.fullmatch(pattern) or not pattern.strip("*"):
        raise Invalid({"pattern": "must be a name in lower case, with * for any characters"})
    row = ReservedName(pattern=pattern, created_at=now)
    tx.put(row)
    _record(tx, origin, "name.reserve", now, pattern=pattern)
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
