"""Applies the ownership rule to a backup destination, whether a directory or a bucket."""

from __future__ import annotations

from functools import partial

from cluster import Node
from hexhub.backup import copied_tables
from hexhub.clock import Clock
from hexhub.errors import StateConflict
from hexhub.storage.ownership import location_state
from hexhub.storage.ownership.fence import Destination
from hexhub.storage.ownership.owner_markers import Marker, Status, write_claim
from hexhub.storage.ownership.rule import RESTORE_ADVICE, Rule, require_claimable

DESTINATION = location_state.NAMES["backups"]


class NotOwner(StateConflict):
    """This cluster cannot prove that the backups at the destination are its own."""


def is_suspended(status: Status) -> bool:
    """Whether backups stop until a takeover, as opposed to until the next check."""
    return status.state not in ("owned", "empty", "unknown")


def describe_problem(status: Status) -> str | None:
    """Why this cluster must not write to the destination, or None."""
    state, reason, command = location_state.present(status, "backups")
    if status.needs_restore:
        return f"{reason}. {RESTORE_ADVICE}"
    if state == "needs_takeover":
        return f"{reason}. If no other hub uses it, run `{command}`; otherwise change HEXHUB_BACKUP_DIR"
    return None if state == "owned" else reason


class BackupOwnership:
    """Guards a node's backup destination.

    Unlike in a hub's storage, a second cluster never registers as a writer. Its backups would be
    restored instead of the owner's.
    """

    def __init__(self, node: Node, clock: Clock) -> None:
        self.rule = Rule(node, "backups", clock)
        self.status = Status("unknown")
        """The result of the last check, for reporting."""

    async def check(self, destination: Destination) -> Status:
        """Read the markers."""
        is_copy = copied_tables.is_copy(self.rule.node)
        self.status = await self.rule.check(destination, is_copy=is_copy)
        return self.status

    async def require_owner(self, destination: Destination) -> Marker:
        """Return the owner marker, after claiming an empty destination. Raises NotOwner."""
        return self._owner(await self._check_or_claim(destination))

    async def begin_backup(self, destination: Destination) -> Marker:
        """Like `require_owner`, but also advance the fencing token."""
        check = partial(self._check_or_claim, destination)
        return self._owner(await self.rule.confirm(destination, check, force=True))

    async def claim(self, destination: Destination, found: set[str], *, force: bool) -> None:
        """Take ownership, also of the backups of the clusters in `found`."""
        self.require_member()
        before = await self.check(destination)
        require_claimable(before, DESTINATION, force=force)
        await self.rule.claim(destination, before, found)
        await self.check(destination)

    def require_member(self) -> None:
        """Raise NotOwner on a former member."""
        if not self.rule.is_member():
            raise NotOwner("this node is no longer a cluster member: run the command on a member")

    def require_usable(self, status: Status) -> None:
        """Raise NotOwner unless the destination is empty or owned."""
        if problem := describe_problem(status):
            raise NotOwner(problem)

    async def _check_or_claim(self, destination: Destination) -> Status:
        self.require_member()
        if (status := await self.check(destination)).state != "empty":
            return status
        await write_claim(destination, self.rule.marker())
        return await self.check(destination)

    def _owner(self, status: Status) -> Marker:
        self.require_usable(status)
        if status.owner is None:
            raise NotOwner(f"{DESTINATION} lost the ownership marker")
        return status.owner
