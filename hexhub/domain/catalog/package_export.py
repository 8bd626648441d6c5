"""Selects the hosted releases of a package export, and builds its unsigned registry files."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import chain
from typing import Any

from cluster import Transaction, View
from hexhub.domain.catalog import advisory_export, hosted_verdicts, packages, registry
from hexhub.domain.core import audit, events
from hexhub.domain.rules import package_sources, release_rules
from hexhub.errors import Invalid, NotFound
from hexhub.formats.dependencies.lockfile import LockedRelease
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.export_facts import (
    FORMAT,
    REASON_LENGTH_MAX,
    ExportFacts,
    PackageFacts,
    ReleaseFact,
    State,
)
from hexhub.schema import (
    EXPIRY_REASON,
    PUBLIC,
    Advisory,
    AuditRecord,
    ExpiredRelease,
    NamedUpstream,
    Organization,
    Package,
    Release,
    Removed,
)

ACTION = "registry.export"
LIFETIME = timedelta(days=1)
ID_LENGTH_MAX = 64


@dataclass(frozen=True)
class Export:
    """One repository of an audited export, at the time of a request."""

    repository: str
    include_blocked: bool
    now: datetime


def start(
    tx: Transaction,
    origin: audit.Origin,
    repository: str | None,
    include_blocked: bool,
    now: datetime,
) -> str:
    """Audit an export and return its ID. Raises NotFound.

    The ID is the key of the audit record, so no content can be read without a record.
    """
    if repository and repository != PUBLIC and tx.get(Organization, repository) is None:
        raise NotFound(f"there is no organization {repository}")
    params: audit.Params = {"repository": repository, "include_blocked": include_blocked}
    row = audit.record(tx, origin, ACTION, params, now)
    return f"{row.moment}_{row.n}"


def require_recorded(view: View, id: str) -> None:
    """Raise Invalid unless this hub's history includes an export, by any user.

    Only then does an absent release prove a removal. A restored or recreated hub can have the same
    signing key, and the export may contain the last copy of the releases that it lost.
    """
    moment, _, number = id[:ID_LENGTH_MAX].partition("_")
    if not any((row.action, row.n) == (ACTION, number) for row in view.scan(AuditRecord, moment)):
        text = (
            "the directory was exported from another hub, or after the backup that this hub was "
            "restored from. Choose a new directory. `hexhub import static` recovers lost releases"
        )
        raise Invalid({"previous": text})


def find(view: View, origin: audit.Origin, id: str, repository: str, now: datetime) -> Export:
    """Return the caller's export of a repository. Raises Invalid."""
    moment, _, number = id[:ID_LENGTH_MAX].partition("_")
    row = view.get(AuditRecord, moment, origin.by, number)
    if row is None or row.action != ACTION or moment < events.format_timestamp(now - LIFETIME):
        raise Invalid({"export": "is unknown or has expired: start the export again"})
    if row.params["repository"] not in (None, repository):
        raise Invalid({"export": "was started for another repository"})
    return Export(repository, bool(row.params["include_blocked"]), now)


def package_names(view: View, repository: str | None) -> dict[str, list[str]]:
    """Return the package names of one repository, or of all."""
    selected = [repository] if repository else [PUBLIC, *(r.name for r in view.scan(Organization))]
    return {name: [row.name for row in view.scan(Package, name)] for name in selected}


def repositories_with_removals(view: View) -> list[str]:
    """Return the repositories that have facts to export even if they are empty or deleted."""
    return sorted({row.repository for row in view.scan(Removed)})


def is_mirrored(view: View, locked: LockedRelease) -> bool:
    """Whether a locked release comes from an upstream. A deleted hosted package does not."""
    if locked.organization != PUBLIC:
        return view.get(NamedUpstream, locked.organization) is not None
    hosted = packages.get_release(view, PUBLIC, locked.name, locked.version)
    if hosted is not None and hosted.outer_checksum.hex() == locked.checksum:
        return False
    source = package_sources.claims(view, locked.name).source
    return source is package_sources.PackageSource.UPSTREAM


def blocked_releases(view: View, export: Export, name: str) -> release_rules.Blocked:
    """Return the releases of a package that the export omits because of a rule."""
    if export.include_blocked:
        return {}
    return hosted_verdicts.blocked_releases(view, export.repository, name, export.now)


def build_entry(
    view: View, export: Export, name: str, versions: Collection[str], hub_url: str = ""
) -> bytes:
    """Encode `packages/NAME` with those of `versions` that can be exported. Raises NotFound."""
    package = registry.package(view, export.repository, name, hub_url=hub_url)
    if package is None:
        raise NotFound(f"there is no package {name}")
    allowed = set(versions) - blocked_releases(view, export, name).keys()
    releases = tuple(each for each in package.releases if each.version in allowed)
    return wire.encode_package(replace(package, releases=releases))


def build_lists(
    view: View, export: Export, selection: Mapping[str, str]
) -> tuple[bytes, bytes, list[dict[str, Any]]]:
    """Encode `names` and `versions`, and return the OSV records of the listed releases.

    `selection` has each package's versions, separated by spaces.
    """
    repository, names, versions = export.repository, [], []
    advisories: dict[str, Advisory] = {}
    for row in view.scan(Package, repository):
        if row.name not in selection:
            continue
        allowed = set(selection[row.name].split()) - blocked_releases(view, export, row.name).keys()
        releases = registry.sorted_releases(view, repository, row.name)
        if releases := [each for each in releases if each.version in allowed]:
            relevant = registry.relevant_advisories(view, repository, row.name, releases)
            advisories.update((advisory.id, advisory) for advisory, _ in relevant)
            names.append(wire.names_chunk(registry.names_entry(row)))
            versions.append(
                wire.versions_chunk(registry.versions_entry(row.name, releases, relevant))
            )
    records = (
        advisory_export.to_osv(each, repository, selection.keys(), namespace=repository)
        for each in advisories.values()
    )
    return (
        wire.join(names, repository),
        wire.join(versions, repository),
        list(chain.from_iterable(records)),
    )


def build_facts(
    view: View, export: Export, names: Collection[str], is_complete: bool
) -> ExportFacts:
    """Return the unfiltered facts of these packages, and with `is_complete` of all removed ones."""
    repository, covered = export.repository, set(names)
    if is_complete:
        covered.update(row.package for row in view.scan(Removed, repository))
    records = (
        advisory_export.to_osv(row, repository, covered, namespace=repository)
        for row in view.scan(Advisory)
    )
    return ExportFacts(
        format=FORMAT,
        is_complete=is_complete,
        packages={name: _package_facts(view, export, name) for name in sorted(covered)},
        advisories=list(chain.from_iterable(records)),
    )


def _package_facts(view: View, export: Export, name: str) -> PackageFacts:
    key = export.repository, name
    if view.get(Removed, *key, "") is not None:
        return PackageFacts(exported_at=export.now, removed=True)
    releases = {
        row.version: ReleaseFact(state="expired" if row.reason == EXPIRY_REASON else "removed")
        for row in view.scan(Removed, *key)
    }
    for expired in view.scan(ExpiredRelease, *key):
        releases[expired.version] = _release_fact(expired.release, "expired", None)
    if view.get(Package, *key) is not None:
        blocked = blocked_releases(view, export, name)
        for row in view.scan(Release, *key):
            releases[row.version] = _release_fact(row, "published", blocked.get(row.version))
    return PackageFacts(exported_at=export.now, releases=releases)


def _release_fact(row: Release, state: State, block: release_rules.Verdict | None) -> ReleaseFact:
    return ReleaseFact(
        state=state,
        checksum=row.outer_checksum.hex(),
        docs=row.docs_checksum.hex() if row.docs_checksum else None,
        retirement=(row.retirement.reason, row.retirement.message) if row.retirement else None,
        blocked=block.why[:REASON_LENGTH_MAX] if block else None,
    )
