"""Deletes unreferenced objects, for the hourly task and for `hexhub storage sweep`."""

from __future__ import annotations

import time
from dataclasses import dataclass
from datetime import datetime

import structlog

from cluster import Node
from hexhub.derived import table_scans
from hexhub.storage import Storage
from hexhub.storage.backends import backend_of
from hexhub.storage.ownership import DeletionRefused, Ownership
from hexhub.storage.s3 import S3Storage
from hexhub.timings import Timings

INTERVAL_S = 3600.0
GRACE_S = 24 * 3600
"""An upload is stored before a row references it, so newer objects are never deleted."""
SHARE_MAX = 0.5
SMALL_SWEEP = 10
"""In a small hub, a few replaced releases are a large share of all objects."""


@dataclass(frozen=True, slots=True)
class Plan:
    """The objects that a sweep would delete: unreferenced, and modified before `cutoff`."""

    keep: set[bytes]
    applied: int
    cutoff: float
    stored: int
    in_use: int
    garbage: list[tuple[bytes, int, datetime]]

    @property
    def implausible(self) -> bool:
        """Whether the tables more likely do not describe this storage."""
        count = len(self.garbage)
        if count and not self.in_use:
            return True
        return count > SMALL_SWEEP and count > SHARE_MAX * self.stored


class GarbageCollector:
    def __init__(
        self, node: Node, storage: Storage, ownership: Ownership, timings: Timings
    ) -> None:
        self._timings = timings
        self._node = node
        self._storage = storage
        self.ownership = ownership
        self._halted: str | None = None
        self.deleted = 0

    @property
    def halted(self) -> str | None:
        """Why the safety limit stopped the last scheduled sweep, or None."""
        return self._halted if self._is_responsible() else None

    def _is_responsible(self) -> bool:
        return self._node.leading or not isinstance(backend_of(self._storage), S3Storage)

    def skip_reason(self) -> str | None:
        """Why this node does not sweep at the moment, or None."""
        if not self._is_responsible():
            return "only the leader sweeps the bucket"
        voters = [member for member in self._node.members() if not member.replica]
        if away := [member.name for member in voters if not member.reachable]:
            return f"not every member is reachable: {', '.join(away)}"
        return None

    async def plan(self, older_than_s: float) -> Plan:
        """Find the unreferenced objects older than `older_than_s`, without deleting them."""
        cutoff = time.time() - older_than_s  # not the hub's clock: the storage sets the times
        keep = await table_scans.referenced_objects(
            self._node.store, settle_s=self._timings.scan_settle_s
        )
        applied = self._node.store.applied
        stored = in_use = 0
        garbage = []
        async for checksum, size, modified in self._storage.names():
            stored += 1
            if checksum in keep:
                in_use += 1
            elif modified.timestamp() < cutoff:
                garbage.append((checksum, size, modified))
        return Plan(keep, applied, cutoff, stored, in_use, garbage)

    async def sweep(self, older_than_s: float, *, scheduled: bool = False) -> int:
        """Delete unreferenced objects and return their number. Raises DeletionRefused.

        The safety limit applies to scheduled sweeps; a manual sweep is how an operator overrides it.
        """
        await self.ownership.require_exclusive()
        if self.skip_reason():
            return 0
        await self._node.store.barrier()  # stale tables lack the newest references
        plan = await self.plan(older_than_s)
        if scheduled and plan.implausible:
            self._halted = f"a sweep would delete {len(plan.garbage)} of {plan.stored} objects"
            structlog.get_logger().error("garbage collection halted", reason=self._halted)
            return 0
        # The cutoff stays where it was before the references were read, however long that took.
        age_s = time.time() - plan.cutoff
        deleted = await self._storage.sweep(plan.keep, older_than_s=age_s, applied=plan.applied)
        if deleted or not plan.implausible:
            self._halted = None
        if deleted:
            self.deleted += deleted
            structlog.get_logger().info("deleted unreferenced objects", deleted=deleted)
        return deleted

    async def run_scheduled(self) -> None:
        """Delete unreferenced objects past the grace period. A refusal is only logged."""
        try:
            await self.sweep(GRACE_S, scheduled=True)
        except DeletionRefused as refusal:  # reported as the ownership state, not as a task failure
            structlog.get_logger().warning("garbage collection skipped", reason=str(refusal))
