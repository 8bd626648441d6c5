"""The administrator's choice whether the hub accepts new public packages. By default, it does not.

A package that is published without an organization is public, so one omitted option would
disclose its source.
"""

from __future__ import annotations

from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.core import audit, settings
from hexhub.domain.core.audit import Origin
from hexhub.errors import Invalid
from hexhub.schema import PUBLIC, Setting
from hexhub.schema.public_packages import ALLOW, PUBLIC_PACKAGES, REFUSE

ALLOW_COMMAND = "hexhub package public allow"
REFUSAL = (
    "this hub accepts only private packages; set `organization:` in the package section of "
    "mix.exs, or name the repository in your client. If the package is meant to be public, ask an "
    f"administrator to run `{ALLOW_COMMAND}`"
)


def choice(view: View) -> str | None:
    """Return `allow` or `refuse`, or None if no administrator has chosen."""
    stored = settings.get(view, PUBLIC_PACKAGES)
    return stored.decode() if stored else None


def is_allowed(view: View) -> bool:
    """Whether the hub accepts a new public package."""
    return choice(view) == ALLOW


def check_new(view: View, repository: str) -> None:
    """Raise Invalid if the repository is the public one, and it accepts no new package."""
    if repository == PUBLIC and not is_allowed(view):
        raise Invalid({"repository": REFUSAL})


def put(tx: Transaction, origin: Origin, value: object, now: datetime) -> None:
    """Store the choice. Raises Invalid."""
    if value not in (ALLOW, REFUSE):
        raise Invalid({PUBLIC_PACKAGES: f"must be {ALLOW} or {REFUSE}"})
    if choice(tx) != value:
        tx.put(Setting(name=PUBLIC_PACKAGES, value=str(value).encode()))
        audit.record(tx, origin, f"public_packages.{value}", {}, now)
