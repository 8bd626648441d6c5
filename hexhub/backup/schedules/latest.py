"""Checks the latest complete backup at the destination of the member that created it."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime

from cluster import Node
from hexhub.backup import InvalidBackup
from hexhub.backup.catalog import Entry
from hexhub.backup.schedules.base import Schedule
from hexhub.domain.operations import backups
from hexhub.errors import NotFound


@dataclass(frozen=True)
class LatestBackup:
    """`problem` is None also if only `node` can read the backup. That member reports it."""

    name: str
    node: str
    at: datetime
    problem: str | None = None
    lacks_secret: bool = False
    """Whether it lacks a root secret that the hub or the chart generated."""


async def list_and_check(schedule: Schedule, node: Node) -> tuple[list[Entry], LatestBackup | None]:
    """List the destination, and check the latest backup. Raises OSError and Unavailable.

    After a problem, the next run rescans. Otherwise, it would reference the lost blobs again.
    """
    with node.store.view() as view:  # first, so that the listing includes the latest file
        found, failures = backups.latest_success(view), backups.failed_verifications(view)
    entries = await schedule.entries()
    if found is None:
        return entries, None
    author, outcome = found
    latest = LatestBackup(outcome.file, author, outcome.at)
    entry = next((each for each in entries if each.name == outcome.file), None)
    if entry is None:
        if author in _other_members(node):
            return entries, latest
        schedule.needs_rescan = True
        return entries, replace(
            latest, problem=f"{latest.name} is missing from {schedule.location}"
        )
    damage = failures.get(entry.name)
    if entry.size not in (None, outcome.size):
        damage = f"it has {entry.size} bytes instead of {outcome.size}"
    try:
        has_secret = (await schedule.inspect(entry)).secrets != "none"
        latest = replace(latest, lacks_secret=schedule.is_secret_generated and not has_secret)
    except (InvalidBackup, NotFound) as error:
        damage = str(error)
    schedule.needs_rescan |= bool(damage)
    return entries, replace(latest, problem=damage and f"{latest.name} is damaged: {damage}")


def _other_members(node: Node) -> set[str]:
    return {each.name for each in node.members()} - {node.status().node}
