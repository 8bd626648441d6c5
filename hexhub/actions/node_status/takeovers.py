"""The locations that a hub owns, and the step that claims of either one have in common."""

from __future__ import annotations

from contextlib import suppress
from datetime import timedelta

from cluster import Transaction
from hexhub.backup.ownership import DESTINATION
from hexhub.domain.core.audit import Origin
from hexhub.domain.operations import copied_hubs
from hexhub.errors import HubError, StateConflict
from hexhub.hub import Hub
from hexhub.storage.ownership.owner_markers import Status

SUCCESSOR_WAIT_S = 5.0
STORAGE = "the storage"


def locations(hub: Hub) -> dict[str, Status]:
    """Return the last ownership status of the storage and the backup destination, by description."""
    found = {STORAGE: hub.files.collector.ownership.status}
    if hub.backups is not None:
        found[DESTINATION] = hub.backups.ownership(hub.backup_source()).status
    return found


async def poll_original(hub: Hub, location: str) -> bool:
    """Whether this hub's original has been active in one of `locations` since an earlier call."""
    if location == STORAGE or hub.backups is None:
        return await hub.files.collector.ownership.poll_original()
    return await hub.backups.poll_original(hub.backup_source())


async def holds_data(hub: Hub, location: str) -> bool:
    """Whether a location in use has more than the backups that a new node creates before it joins."""
    if location == STORAGE or hub.backups is None:
        return True
    with suppress(HubError, OSError):
        return not await hub.backups.has_only_empty_hubs()
    return True


def location_to_restore(hub: Hub) -> str | None:
    """Return a location in which a hub without releases found another hub's data."""
    return next((name for name, status in locations(hub).items() if status.needs_restore), None)


async def record_claim(hub: Hub, origin: Origin, action: str, details: dict[str, str]) -> None:
    """Audit a claim and date the takeover, which makes a copy or a superseded hub active.

    Raises StateConflict while the successor runs, because both would then serve clients.
    """
    now = hub.now()
    at = now
    if superseded_at := hub.state.superseded_at:
        if running := await hub.node.find_successors(SUCCESSOR_WAIT_S, replicas=True):
            raise StateConflict(
                f"this hub was superseded by the one at {running[0].peer}, which is running: "
                f"{hub.state.current.next_step}"
            )
        at = max(now, superseded_at + timedelta(seconds=1))  # its clock may be ahead

    def record(tx: Transaction) -> None:
        copied_hubs.record_claim(tx, origin, action, details, now)
        copied_hubs.record_takeover(tx, hub.state.cluster, at)

    await hub.store.transact(record)
    hub.state.record_takeover()
