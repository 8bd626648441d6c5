"""The advisory and the last day of an exemption, for rules and for the vulnerability gate."""

from __future__ import annotations

from datetime import UTC, date, datetime, time

from hexhub.errors import Errors
from hexhub.formats.advisories import osv
from hexhub.schema import Rule


def validate(
    advisory: str, expires_on: object, now: datetime | None
) -> tuple[str, dict[str, str | Errors]]:
    """Return the last day as `YYYY-MM-DD`, and the errors. Without `now`, it may be in the past."""
    errors: dict[str, str | Errors] = {}
    if not osv.ID.fullmatch(advisory.strip()):
        errors["advisory"] = "must be an advisory ID, such as CVE-2026-1234"
    try:
        day = date.fromisoformat(str(expires_on).strip())
    except ValueError:
        return "", errors | {"expires_on": "must be a date in the form YYYY-MM-DD"}
    if now is not None and day < now.date():
        errors["expires_on"] = "must not be in the past"
    return str(day), errors


def expiry(rule: Rule) -> datetime:
    """Return the end of an exemption's last day, in UTC."""
    return datetime.combine(date.fromisoformat(str(rule.expires_on)), time.max, UTC)
