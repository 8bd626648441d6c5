"""Which records of a package's audit log its readers may see. Owners see all of them.

Release events are visible to anyone who can see the package, since the version list reveals them
anyway. Trusted publishers and the history in a previous repository are not.
"""

from __future__ import annotations

from hexhub.schema import PUBLIC, AuditRecord, Package

RELEASE_EVENTS = frozenset(
    (
        "release.publish",
        "release.revert",
        "release.retire",
        "release.unretire",
        "docs.publish",
        "docs.revert",
    )
)
PUBLIC_API_EVENTS = ("release.", "docs.", "owner.")


def is_for_readers(record: AuditRecord, package: Package) -> bool:
    """Whether the activity tab shows the record to non-owners."""
    return record.action in RELEASE_EVENTS and _is_from_current_repository(record, package)


def is_for_api_readers(record: AuditRecord, package: Package) -> bool:
    """Whether the API returns the record to non-owners.

    This includes removals and owner changes. The readers of a private package find all of its
    other events in their organization's log anyway.
    """
    visible = package.repository != PUBLIC or record.action.startswith(PUBLIC_API_EVENTS)
    return visible and _is_from_current_repository(record, package)


def _is_from_current_repository(record: AuditRecord, package: Package) -> bool:
    subject = record.params.get("package")
    return isinstance(subject, dict) and subject.get("repository") == package.repository
