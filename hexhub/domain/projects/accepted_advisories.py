"""Advisories that a team has accepted for one project or a whole organization.

An accepted advisory is still reported, but does not fail the gate until the acceptance expires.
"""

from __future__ import annotations

from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.accounts import organizations
from hexhub.domain.core import audit
from hexhub.domain.core.audit import Origin
from hexhub.domain.projects import projects
from hexhub.domain.rules import advisory_exemptions
from hexhub.errors import Invalid, NotFound
from hexhub.formats.advisories import osv
from hexhub.formats.advisories.advisory_ids import normalize_id
from hexhub.schema import PUBLIC, AcceptedAdvisory

REASON_LENGTH_MAX = 500
PER_ORGANIZATION_MAX = 1_000


def required_role(project: str) -> str:
    """The role that may change acceptances. `project` is empty for the whole organization."""
    return "write" if project else "admin"


def is_expired(row: AcceptedAdvisory, now: datetime) -> bool:
    """An acceptance is valid through the end of its expiry date, in UTC."""
    return row.expires_on < now.date().isoformat()


def of_organization(view: View, organization: str) -> list[AcceptedAdvisory]:
    """All acceptances of the organization and its projects, including expired ones."""
    return list(view.scan(AcceptedAdvisory, organization))


def of_project(view: View, organization: str, project: str) -> list[AcceptedAdvisory]:
    """The organization-wide acceptances, then the project's own, including expired ones."""
    return [
        row
        for scope in dict.fromkeys(("", project))
        for row in view.scan(AcceptedAdvisory, organization, scope)
    ]


def in_effect(
    view: View, organization: str, project: str, now: datetime
) -> dict[str, AcceptedAdvisory]:
    """The unexpired acceptances that apply to a project, by normalized advisory ID."""
    rows = of_project(view, organization, project)
    return {row.advisory: row for row in rows if not is_expired(row, now)}


def accept(
    tx: Transaction,
    origin: Origin,
    organization: str,
    project: str,
    advisory: str,
    reason: object,
    expires_on: object,
    now: datetime,
    allow_expired: bool = False,
) -> AcceptedAdvisory:
    """Create or replace an acceptance. Raises Invalid, NotFound.

    `allow_expired` is for hub.yaml, which must still apply after a date in it has passed.
    """
    if organization == PUBLIC:
        raise NotFound
    name = organizations.find(tx, organization).name
    text = " ".join(reason.split()) if isinstance(reason, str) else ""
    day, errors = advisory_exemptions.validate(advisory, expires_on, None if allow_expired else now)
    if not 0 < len(text) <= REASON_LENGTH_MAX or not text.isprintable():
        errors["reason"] = f"must be 1 to {REASON_LENGTH_MAX} printable characters"
    if errors:
        raise Invalid(errors)
    row = AcceptedAdvisory(
        organization=name,
        project=project and projects.project_name(project),
        advisory=normalize_id(advisory),
        reason=text,
        expires_on=day,
        accepted_by=origin.by,
        accepted_at=now,
    )
    before = tx.get(AcceptedAdvisory, name, row.project, row.advisory)
    if before is not None and (before.reason, before.expires_on) == (row.reason, row.expires_on):
        return before
    if before is None and tx.count(AcceptedAdvisory, name) >= PER_ORGANIZATION_MAX:
        limit = f"{PER_ORGANIZATION_MAX:,} acceptances per organization"
        raise Invalid({"advisory": f"exceeds the limit of {limit}; revoke expired ones"})
    tx.put(row)
    audit.record(tx, origin, "advisory.accept", _audit_params(row), now, organization=name)
    return row


def revoke(
    tx: Transaction, origin: Origin, organization: str, project: str, advisory: str, now: datetime
) -> None:
    """Delete an acceptance. Raises Invalid, NotFound."""
    key = (organization, project and projects.project_name(project), normalize_id(advisory))
    row = tx.get(AcceptedAdvisory, *key) if osv.ID.fullmatch(key[2]) else None
    if row is None:
        raise NotFound("this advisory is not accepted in this scope")
    tx.delete(row)
    audit.record(tx, origin, "advisory.revoke", _audit_params(row), now, organization=organization)


def _audit_params(row: AcceptedAdvisory) -> dict[str, object]:
    return {
        "organization": {"name": row.organization},
        "scope": f"{row.organization}/{row.project}" if row.project else row.organization,
        "advisory": row.advisory,
        "reason": row.reason,
        "expires_on": row.expires_on,
    }
