"""Reads from the audit log which parts of a package were changed by something other than an import.

A repeated import reports those changes and does not undo them.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import takewhile

from cluster import View
from hexhub.domain.core import events
from hexhub.schema import PUBLIC, AuditRecord, Organization, Owner, Release

USER_AGENT = "hexhub import"


@dataclass
class Changes:
    """The changes made on the hub. Versions identify releases, retirements and docs."""

    moved_to: str | None = None
    reverted: set[str] = field(default_factory=set)
    published: set[str] = field(default_factory=set)
    retirements: set[str] = field(default_factory=set)
    docs: set[str] = field(default_factory=set)
    owners: set[str] = field(default_factory=set)
    imported_owners: set[str] = field(default_factory=set)
    """The users whom an import added because the source listed them."""
    transferred: bool = False
    stand_in: str | None = None
    """The user who owns the package only because an import created it, and has not used it."""


def read(view: View, repository: str, name: str) -> Changes:
    """Replay the log of a package name. Its cost grows with the log, so call this on a thread."""
    organization = view.get(Organization, repository)
    # A deleted organization's history does not apply to a new one with the same name.
    since = events.format_timestamp(organization.created_at) if organization else ""
    # A reverted package has no row, so this covers every package that had the name.
    following = view.find(AuditRecord, "package", after=(f"{name}/",))
    records = takewhile(lambda each: (each.package or "").startswith(f"{name}/"), following)
    changes, owners = replay((each for each in records if each.moment >= since), repository)
    # Leaving an organization or the hub ends an ownership without a record in the package's log.
    changes.owners |= {each for each in owners if view.get(Owner, repository, name, each) is None}
    return changes


def replay(records: Iterable[AuditRecord], repository: str) -> tuple[Changes, dict[str, str]]:
    """Return the changes and the recorded owners' levels. Sort `records` by package and time."""
    changes, imported, subject = Changes(), set[str](), None
    owners: dict[str, str] = {}
    for record in records:
        if not concerns(record, repository):
            continue
        params = record.params
        if record.action == "package.move":
            changes.moved_to = params["to"] if params["from"] == repository else None
            changes.stand_in, subject = None, record.package
            continue
        if record.package != subject:
            subject = record.package
            changes = Changes(changes.moved_to, changes.reverted)
            changes.stand_in = params.get("import", {}).get("publisher") or (
                record.user if _is_import(record) else None
            )
            owners = {changes.stand_in: "full"} if changes.stand_in and repository == PUBLIC else {}
        _apply(changes, imported, record)
        if record.action == "owner.add":
            owners[params["user"]["username"]] = params["level"]
        elif record.action == "owner.transfer":
            owners = {params["user"]["username"]: params["level"]}
        elif record.action == "owner.remove":
            owners.pop(params["user"]["username"], None)
    return changes, owners


def concerns(record: AuditRecord, repository: str) -> bool:
    """Whether a record is about a package in this repository, or its move to or from there."""
    params = record.params
    if record.action == "package.move":
        return repository in (params["from"], params["to"])
    package = params.get("package")
    return isinstance(package, dict) and package.get("repository") == repository


def known_publisher(view: View, release: Release) -> str | None:
    """The publisher to show. An import stores a substitute, because its source names none."""
    if release.provenance or release.publisher is None:
        return release.publisher
    if release.licenses is not None:  # stored since 0.5.0, when only imports lacked provenance
        return None
    # The first release stored no provenance, so only the log distinguishes its imports.
    published = (
        each.params["release"]["version"]
        for each in view.scan(AuditRecord, events.format_timestamp(release.created_at))
        if each.action == "release.publish" and not _is_import(each)
    )
    return release.publisher if release.version in published else None


def _is_import(record: AuditRecord) -> bool:
    return "import" in record.params or record.user_agent.startswith(USER_AGENT)


def _apply(changes: Changes, imported: set[str], record: AuditRecord) -> None:
    action, params = record.action, record.params
    version = params["release"]["version"] if isinstance(params.get("release"), dict) else ""
    owner = params["user"]["username"] if action.startswith("owner.") else None
    if owner == changes.stand_in:
        changes.stand_in = None
    if _is_import(record):
        if action == "release.publish":
            imported.add(version)
        elif action == "owner.add":
            changes.imported_owners.add(params["user"]["username"])
        return
    if record.user == changes.stand_in:
        changes.stand_in = None
    if action == "release.publish":
        changes.published.add(version)
    elif action == "release.revert" and version in imported:
        changes.reverted.add(version)
    elif action in ("release.retire", "release.unretire"):
        changes.retirements.add(version)
    elif action in ("docs.publish", "docs.revert"):
        changes.docs.add(version)
    elif owner is not None:
        changes.owners.add(owner)
        changes.transferred |= action == "owner.transfer"
