"""Deletes unreferenced objects, for the hourly task and for `hexhub storage sweep`.

It rereads the rows that changed during its scan, so it cannot miss a reference that moved. It halts
when an implausible share of objects appears unused. Replicated objects are deleted only while every
voter is reachable and up to date.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime

import structlog

from cluster import Node
from hexhub.derived import table_scans
from hexhub.domain.core import objects
from hexhub.domain.operations import cached_files, complete_mirror
from hexhub.errors import CannotStart, HubError, Malformed
from hexhub.formats.repository import envelope, registry_chunks
from hexhub.mirror.signatures.verification import PAYLOAD_SIZE_MAX, RESOURCE_SIZE_MAX
from hexhub.schema import PUBLIC, CachedFile, NamedUpstream, Removed
from hexhub.storage import Storage
from hexhub.storage.backends import layers_of
from hexhub.storage.ownership.storage_ownership import DeletionRefused, Ownership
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
        return bool(self.garbage and not self.in_use) or self.exceeds_limit(len(self.garbage))

    def exceeds_limit(self, count: int) -> bool:
        """Whether `count` objects would be too many if they were all the garbage."""
        return count > SMALL_SWEEP and count > SHARE_MAX * (self.stored - len(self.garbage) + count)

    def without(self, checksums: Iterable[bytes]) -> Plan:
        """Return the plan as if the garbage among these objects were not stored."""
        exempt = set(checksums)
        garbage = [each for each in self.garbage if each[0] not in exempt]
        return replace(self, garbage=garbage, stored=self.stored - len(self.garbage) + len(garbage))


class GarbageCollector:
    def __init__(
        self, node: Node, storage: Storage, ownership: Ownership, timings: Timings
    ) -> None:
        self._timings = timings
        self._node = node
        self._storage = storage
        self.ownership = ownership
        self._halted: str | None = None
        self._not_lists: set[bytes] = set()
        """Objects that a halted sweep has read, so that it does not read them every hour."""
        self.deleted = 0

    @property
    def halted(self) -> str | None:
        """Why the safety limit stopped the last scheduled sweep, or None."""
        return self._halted if self._is_responsible() else None

    def _is_responsible(self) -> bool:
        return self._node.leading or layers_of(self._storage).bucket is None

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
        if scheduled and plan.implausible and not await self._is_explained(plan):
            self._halted = f"a sweep would delete {len(plan.garbage)} of {plan.stored} objects"
            structlog.get_logger().error("garbage collection halted", reason=self._halted)
            return 0
        # The cutoff stays where it was before the references were read, however long that took.
        age_s = time.time() - plan.cutoff
        deleted = await self._storage.sweep(plan.keep, older_than_s=age_s, applied=plan.applied)
        if deleted or not plan.implausible:
            self._halted = None
            self._not_lists.clear()
        if deleted:
            self.deleted += deleted
            structlog.get_logger().info("deleted unreferenced objects", deleted=deleted)
            await self._erase_removed_versions(plan)
        return deleted

    async def _erase_removed_versions(self, plan: Plan) -> None:
        """A drill or a migration can store a removed object again, and a sweep leaves its versions."""
        if (bucket := layers_of(self._storage).bucket) is None or not plan.garbage:
            return
        removed = await table_scans.read_in_thread(
            self._node.store,
            lambda view: {one for row in view.scan(Removed) for one in row.objects},
        )
        for checksum in await bucket.missing(
            each for each, _, _ in plan.garbage if each in removed
        ):
            try:
                await bucket.erase(checksum)
            except CannotStart as error:
                structlog.get_logger().warning("removed objects are not erased", reason=str(error))

    async def _is_explained(self, plan: Plan) -> bool:
        """Whether a plan is within the safety limit without the discarded and replaced objects."""
        undiscarded = await table_scans.read_in_thread(
            self._node.store, lambda view: plan.without(complete_mirror.discarded_checksums(view))
        )
        if not undiscarded.implausible:  # a pure mirror may have discarded every object
            return True
        rest = await table_scans.read_in_thread(
            self._node.store, lambda view: undiscarded.without(objects.superseded_checksums(view))
        )
        return bool(plan.in_use and not rest.implausible) or await self._is_explained_by_lists(rest)

    async def _is_explained_by_lists(self, plan: Plan) -> bool:
        """Whether a plan is within the safety limit without the upstream lists that were replaced.

        Each change of an upstream's `names` or `versions` leaves an object behind. After a pause
        in sweeping, these can outnumber everything else.
        """
        upstreams = await self._upstreams_with_stored_lists()
        if not plan.in_use or not upstreams:
            return False
        others = 0
        for position, (checksum, size, _) in enumerate(plan.garbage):
            if not plan.exceeds_limit(others + len(plan.garbage) - position):
                break
            others += await self._upstream_of_list(checksum, size) not in upstreams
            if plan.exceeds_limit(others):
                return False
        return True

    async def _upstreams_with_stored_lists(self) -> set[str]:
        """A list counts as replaced only if the tables reference a successor in this storage."""
        with self._node.store.view() as view:
            current = [
                (name, row.checksum)
                for name in (PUBLIC, *(each.name for each in view.scan(NamedUpstream)))
                for path in ("names", "versions")
                if (row := view.get(CachedFile, cached_files.row_key(name, path)))
            ]
        found = set()
        for name, checksum in current:
            with suppress(HubError, OSError):
                await self._storage.open(checksum)
                found.add(name)
        return found

    async def _upstream_of_list(self, checksum: bytes, size: int) -> str | None:
        """Return the repository whose list an object is; None for any other or unreadable object."""
        if size > RESOURCE_SIZE_MAX or checksum in self._not_lists:
            return None
        try:
            body = await (await self._storage.open(checksum)).read()
            return await asyncio.to_thread(_repository_of_list, body)
        except Malformed:
            self._not_lists.add(checksum)
        except (HubError, OSError):
            pass
        return None

    async def run_scheduled(self) -> None:
        """Delete unreferenced objects past the grace period. A refusal is only logged."""
        try:
            await self.sweep(GRACE_S, scheduled=True)
        except DeletionRefused as refusal:  # reported as the ownership state, not as a task failure
            structlog.get_logger().warning("garbage collection skipped", reason=str(refusal))


def _repository_of_list(body: bytes) -> str:
    """Raises Malformed unless `body` has the format of `names` or `versions`."""
    payload = envelope.read_unverified(body, size_max=PAYLOAD_SIZE_MAX)
    return registry_chunks.scan(payload, lambda name, start, stop: None)
