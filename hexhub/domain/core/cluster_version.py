"""Refuses a control while a cluster member is too old to enforce it.

Data moves to a new schema number only after every member runs a release that knows it, and older
releases refuse that data. The stored number therefore proves what every member enforces.
"""

from __future__ import annotations

from cluster import View
from hexhub.errors import MemberTooOld

SCHEMA_OF_RELEASE = {"0.2.0": 2, "0.3.0": 3, "0.4.0": 4}


def all_members_run(view: View, release: str) -> bool:
    """Whether every current and future member runs this release or a later one."""
    return view.schema_number >= SCHEMA_OF_RELEASE[release]


def require(view: View, release: str, control: str) -> None:
    """Raise MemberTooOld unless every member runs the release that introduced a control."""
    if all_members_run(view, release):
        return
    older = [
        f"{member.name} runs {member.version or 'an unknown version'}"
        for member in view.members()
        if member.schema < SCHEMA_OF_RELEASE[release]
    ]
    if not older:
        raise MemberTooOld(
            f"Cannot enable {control} until the data is migrated to HexHub {release}. "
            "Try again in a few seconds."
        )
    raise MemberTooOld(
        f"Cannot enable {control} until every cluster member runs HexHub {release} or later: "
        f"{', '.join(older)}. Upgrade or remove {'them' if older[1:] else 'that member'} first."
    )


def require_after_first_release(view: View, control: str) -> None:
    """Raise MemberTooOld unless every member enforces a control that the second release added.

    The first two releases are both version 0.1.0 at schema 1. Only their handshakes differ.
    """
    if not all_members_run(view, "0.2.0") and any(
        member.first_release or not member.schema for member in view.members()
    ):
        require(view, "0.2.0", control)
