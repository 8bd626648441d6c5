"""Presents the ownership of a location as one of three states, with its reason and one command."""

from __future__ import annotations

from typing import Literal, NamedTuple

from hexhub.storage.ownership.ledger import Kind
from hexhub.storage.ownership.owner_markers import Status
from hexhub.storage.ownership.rule import describe_empty_hub

NAMES: dict[Kind, str] = {"storage": "the storage", "backups": "the backup destination"}


class LocationState(NamedTuple):
    """The fields are JSON keys of the admin API. An owned location needs no command."""

    state: Literal["owned", "needs_takeover", "unusable"]
    reason: str
    command: str | None = None


def present(status: Status, kind: Kind) -> LocationState:
    """Reduce a status to the operator's next step."""
    name = NAMES[kind]
    if status.needs_restore:
        return LocationState("unusable", describe_empty_hub(name), "hexhub backup restore")
    if status.detachment:
        return LocationState("unusable", status.detachment, "hexhub config show")
    if status.state == "unknown":
        reason = f"the owner of {name} cannot be verified without a response from it and a leader"
        return LocationState("unusable", reason, "hexhub cluster status")
    if problem := (status.problem if kind == "storage" else _describe_backup_conflict(status)):
        return LocationState("needs_takeover", problem, "hexhub takeover")
    return LocationState("owned", f"no other hub uses {name}")


def inaccessible(reason: str) -> LocationState:
    """The state of a location whose markers cannot be read."""
    return LocationState("unusable", reason, "hexhub config show")


def _describe_backup_conflict(status: Status) -> str | None:
    conflict = {
        "foreign": f"belongs to {status.owner}",
        "shared": f"is also used by {', '.join(map(str, status.other_writers))}"
        + (", a copy of this hub" if status.diverged else ""),
        "stale": "was used with newer or different data, so this hub is a stale copy",
        "unclaimed": "holds backups but has no owner",
    }.get(status.state)
    return conflict and f"{NAMES['backups']} {conflict}"
