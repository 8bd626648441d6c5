"""The administrator's choice whether the hub accepts new public packages. By default, it does not.

A package that is published without an organization is public, so one omitted option would
disclose its source. Allowing a single name leaves the choice for all others unchanged.
"""

from __future__ import annotations

from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.core import audit, cluster_version, settings, validation
from hexhub.domain.core.audit import Origin
from hexhub.errors import Invalid
from hexhub.schema import PUBLIC, Setting
from hexhub.schema.public_packages import ALLOW, PUBLIC_PACKAGES, REFUSE

ALLOW_COMMAND = "hexhub package public allow"
REFUSAL = (
    "this hub accepts only private packages; set `organization:` in the package section of "
    "mix.exs, or name the repository in your client. If the package is meant to be public, ask an "
    f"administrator to run `{ALLOW_COMMAND} {{}}`"
)


def choice(view: View) -> str | None:
    """Return `allow` or `refuse`, or None if no administrator has chosen."""
    stored = settings.get(view, PUBLIC_PACKAGES)
    return stored.decode() if stored else None


def is_allowed(view: View) -> bool:
    """Whether the hub accepts a new public package."""
    return choice(view) == ALLOW


def list_names(view: View) -> list[str]:
    """Return the names that are accepted regardless of the choice."""
    return (settings.get(view, settings.PUBLIC_NAMES) or b"").decode().split()


def check_new(view: View, repository: str, name: str) -> None:
    """Raise Invalid if the repository is the public one, and does not accept this new package."""
    if repository == PUBLIC and not is_allowed(view) and name not in list_names(view):
        raise Invalid({"repository": REFUSAL.format(name)})


def allow_name(tx: Transaction, origin: Origin, name: str, now: datetime) -> None:
    """Accept a new public package with this name. Raises Invalid, MemberTooOld."""
    validation.check({"name": validation.package_name(name)})
    cluster_version.require_migrated(tx, "a single public package")
    if name not in (names := list_names(tx)):
        _store_names(tx, [*names, name])
        audit.record(tx, origin, "public_name.allow", {"name": name}, now)


def refuse_name(tx: Transaction, origin: Origin, name: str, now: datetime) -> None:
    """Undo `allow_name`, if the name is allowed."""
    if name in (names := list_names(tx)):
        _store_names(tx, [each for each in names if each != name])
        audit.record(tx, origin, "public_name.refuse", {"name": name}, now)


def _store_names(tx: Transaction, names: list[str]) -> None:
    tx.put(Setting(name=settings.PUBLIC_NAMES, value=" ".join(sorted(names)).encode()))


def put(tx: Transaction, origin: Origin, value: object, now: datetime) -> None:
    """Store the choice. Raises Invalid."""
    if value not in (ALLOW, REFUSE):
        raise Invalid({PUBLIC_PACKAGES: f"must be {ALLOW} or {REFUSE}"})
    if choice(tx) != value:
        tx.put(Setting(name=PUBLIC_PACKAGES, value=str(value).encode()))
        audit.record(tx, origin, f"public_packages.{value}", {}, now)
