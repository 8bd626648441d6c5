"""Reads from the audit log which parts of a package were changed by something other than an import.

A repeated import reports those changes and does not undo them.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster import View
from hexhub.domain.core import events
from hexhub.schema import AuditRecord, Organization, Owner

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
    transferred: bool = False
    stand_in: str | None = None
    """The user who owns the package only because an import created it, and has not used it."""


def read(view: View, repository: str, name: str) -> Changes:
    """Replay the log of a package name. Its cost grows with the log, so call this on a thread."""
    organization = view.get(Organization, repository)
    # A deleted organization's history does not apply to a new one with the same name.
    since = events.format_timestamp(organization.created_at) if organization else ""
    changes, imported, subject = Changes(), set[str](), None
    added: set[str] = set()
    # A reverted package has no row, so this covers every package that had the name.
    for record in view.find(AuditRecord, "package", after=(f"{name}/",)):
        if not (record.package or "").startswith(f"{name}/"):
            break
        if record.moment < since:
            continue
        params = record.params
        if record.action == "package.move" and repository in (params["from"], params["to"]):
            changes.moved_to = params["to"] if params["from"] == repository else None
            changes.stand_in, subject = None, record.package
        elif _repository(record) == repository:
            if record.package != subject:
                subject = record.package
                changes = Changes(changes.moved_to, changes.reverted)
                changes.stand_in = params.get("import", {}).get("publisher") or (
                    record.user if _is_import(record) else None
                )
                added.clear()
            _apply(changes, imported, record)
            if record.action == "owner.add":
                added.add(params["user"]["username"])
    # Leaving an organization ends an ownership without a record in the package's log.
    changes.owners |= {each for each in added if view.get(Owner, repository, name, each) is None}
    return changes


def _repository(record: AuditRecord) -> str | None:
    package = record.params.get("package")
    return package.get("repository") if isinstance(package, dict) else None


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
