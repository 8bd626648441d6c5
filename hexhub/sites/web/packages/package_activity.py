"""Describes audit records for a package's activity tab.

Key names and IP addresses are visible only to its owners.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from hexhub.domain.core import events
from hexhub.schema import Account, AuditRecord
from hexhub.sites.web.common import audit_values


@dataclass(frozen=True, slots=True)
class Activity:
    """An activity entry: `who` did `what`. `why`, `key` and `ip` may be empty."""

    who: str
    person: bool
    what: str
    why: str
    key: str
    ip: str
    moment: str


def describe_record(record: AuditRecord, *, to_managers: bool) -> Activity:
    """Convert an audit record to an activity entry."""
    author = Account(record.by)
    unnamed = "An operator" if record.by == Account.OPERATOR else "Unknown user"
    return Activity(
        who=author.name or record.user or unnamed,
        person=bool(author.user or (record.by == Account.ANONYMOUS and record.user)),
        what=events.summarize("", record.action, record.params),
        why=_why(record),
        key=(record.key or "") if to_managers else "",
        ip=record.ip if to_managers else "",
        moment=record.moment,
    )


def _why(record: AuditRecord) -> str:
    """Return a release's provenance, or the reason and message of a retirement."""
    if built := audit_values.describe_provenance(record):
        return built
    release: Any = record.params.get("release")
    given = release.get("retirement") if isinstance(release, dict) else None
    if record.action != "release.retire" or not isinstance(given, dict):
        return ""
    return ": ".join(str(given[part]) for part in ("reason", "message") if given.get(part))
