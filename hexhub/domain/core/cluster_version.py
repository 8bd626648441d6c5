"""Reports the migration, and refuses a control while a member is too old to enforce it.

Data moves to a new schema number only after every member runs a release that knows it, and older
releases refuse that data. The stored number therefore proves what every member enforces.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster import Member, View
from hexhub import __version__
from hexhub.domain.core import settings
from hexhub.errors import MemberTooOld
from hexhub.formats.packages.version import sort_key
from hexhub.schema import schema

SCHEMA_OF_RELEASE = {
    "0.2.0": 2,
    "0.3.0": 3,
    "0.4.0": 4,
    "0.6.0": 5,
    "0.7.0": 6,
    "0.8.0": 7,
    "0.9.0": 8,
    "0.10.0": 9,
    "0.11.0": 10,
    "0.12.0": 11,
    "0.13.0": 12,
}


def is_migrated(view: View) -> bool:
    """Whether every current and future member runs this release or a later one."""
    return view.schema_number >= schema.number


def require_migrated(view: View, control: str) -> None:
    """Raise MemberTooOld unless every member enforces a control that this release added."""
    if is_migrated(view):
        return
    older = [
        f"{member.name} runs {member.version or 'an unknown version'}"
        for member in view.members()
        if member.schema < schema.number
    ]
    if not older:
        raise MemberTooOld(
            f"Cannot enable {control} until the data is migrated to HexHub {__version__}. "
            "Try again in a few seconds."
        )
    raise MemberTooOld(
        f"Cannot enable {control} until every cluster member runs HexHub {__version__} or later: "
        f"{', '.join(older)}. Upgrade or remove {'them' if older[1:] else 'that member'} first."
    )


def predates(view: View, release: str) -> bool:
    """Whether an earlier release created the hub, so that caveats about such releases apply."""
    first = settings.get(view, settings.FIRST_RELEASE)
    return first is None or sort_key(first.decode()) < sort_key(release)


def oldest_release(stored: int) -> str:
    """The first release that can open data with this schema."""
    releases = (release for release, number in SCHEMA_OF_RELEASE.items() if number == stored)
    return next(releases, "0.1.0")


def describe_migration(stored: int, members: Sequence[Member]) -> dict[str, object]:
    """Describe the schema migration. It waits for the same members as `Versions.upgrade`."""
    target = max(stored, *(member.schema for member in members))
    pending = 0 < stored < target
    waiting_for = [
        member.name
        for member in members
        # An absent replica does not count, and a replica does not know the other replicas' schemas.
        if pending
        and (not member.replica or (member.reachable and member.schema))
        and (member.schema < target or not member.reachable)
    ]
    return {
        "pending": pending,
        "target_schema": target,
        "waiting_for": waiting_for,
        "oldest_release": oldest_release(stored),
    }
