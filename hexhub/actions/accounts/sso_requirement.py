"""Compares the SSO requirement with this node's provider settings."""

from __future__ import annotations

from datetime import timedelta

from hexhub.domain.sso import requirement
from hexhub.errors import Invalid
from hexhub.hub import Hub


def find_problem(hub: Hub, duration: timedelta | None) -> str | None:
    """Return why this duration would block current employees, if it would."""
    settings = hub.auth.sso.settings
    if duration is None:
        return None
    if settings is None:
        return "the SSO requirement needs a provider: set HEXHUB_OIDC_ISSUER first"
    if duration < 2 * settings.recheck:
        return (
            "confirmations would expire between re-checks: "
            "use a duration of at least twice HEXHUB_OIDC_RECHECK"
        )
    return None


def parse(hub: Hub, text: str) -> timedelta | None:
    """Parse a command's or a form's duration. Raises Invalid (field `duration`)."""
    duration = requirement.parse(text)
    if problem := find_problem(hub, duration):
        raise Invalid({"duration": f"cannot be set, because {problem}"})
    return duration
