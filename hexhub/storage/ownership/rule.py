"""Decides whether a cluster owns a storage or backup destination, and lets it take one over."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace

import msgspec

from cluster import ClusterError, Node, markers
from hexhub.clock import Clock
from hexhub.errors import StateConflict
from hexhub.health import membership
from hexhub.schema import empty_node
from hexhub.storage.disk.marker_files import OWNER, WRITER
from hexhub.storage.ownership import owner_markers, owner_queries
from hexhub.storage.ownership.fence import Destination, Fence, used_since
from hexhub.storage.ownership.ledger import Kind
from hexhub.storage.ownership.owner_markers import (
    COPY,
    Marker,
    Status,
    evaluate,
    read_marker,
    write_claim,
)
from hexhub.storage.s3.storage import S3Storage

EMPTY_PREDECESSOR = "empty-predecessor"
RESTORE_ADVICE = (
    "If the original hub was lost, stop this node and run `hexhub backup restore`. "
    "Otherwise join its cluster, or configure another location"
)


class Rule:
    """Applies the ownership rule to one node's storage, or to its backup destination."""

    def __init__(self, node: Node, kind: Kind, clock: Clock) -> None:
        self.node = node
        self._kind = kind
        self._clock = clock
        self.now = clock.now
        self.fence = Fence(node, kind, clock)
        self.cluster = self.fence.cluster
        self.copy_marker = WRITER + self.cluster + COPY
        self._query = owner_queries.OwnerQuery(self.cluster, node.settings.name)

    def marker(self) -> Marker:
        """This cluster's marker."""
        origin = next(iter(self.node.ancestors), None)
        return Marker(self.cluster, self.node.settings.name, self.now(), origin)

    def is_member(self) -> bool:
        """Whether this node still belongs to the cluster."""
        return membership.is_member(self.node)

    def may_be_replacement(self) -> bool:
        """See `empty_node.may_be_replacement`."""
        with self.node.store.view() as view:
            return empty_node.may_be_replacement(view)

    def replaced_clusters(self) -> set[str]:
        """The clusters whose data this one has inherited."""
        return {*self.fence.read_ledger().replaced, *filter(None, [self._empty_predecessor()])}

    def _empty_predecessor(self) -> str | None:
        found = markers.read(self.node.settings.directory, EMPTY_PREDECESSOR)
        return None if found == self.cluster else found

    async def check(
        self, destination: Destination, *, is_copy: bool, names: list[str] | None = None
    ) -> Status:
        """Determine this cluster's status. `is_copy`: the tables were restored or recovered."""
        names = names or await owner_markers.list_claims(destination)
        status = await evaluate(destination, self.cluster, names)
        if status.state == "foreign" and await self._inherits(destination, status.owner):
            # The takeover ran on another member, which has a different directory.
            await write_claim(destination, self.marker())
            for each in filter(self._replaces, (status.owner, *status.other_writers)):
                assert each is not None
                await destination.delete_marker(WRITER + each.cluster)
            status = await evaluate(destination, self.cluster)
        if status.state in ("owned", "shared"):
            try:
                if await self.fence.is_stale(destination):
                    status = await self._register_stale_copy(destination, status)
            except ClusterError:
                return Status("unknown", status.owner, status.other_writers)
            # One old voter that returns after a recovery is not a running original.
            if status.state != "stale" and self.is_member() and self.node.status().quorum:
                await owner_queries.respond(destination, names)
        self.fence.finish_first_check()
        if status.state in ("foreign", "unclaimed") and not is_copy:
            lost = self.may_be_replacement() and not await destination.is_empty()
            return replace(status, needs_restore=lost)
        return status

    def is_original(self, owner: Marker | None) -> bool:
        """Whether this cluster was restored or recovered from the owner, or from its ancestor."""
        if owner is None or owner.cluster == self.cluster:
            return False
        return not {owner.cluster, owner.origin}.isdisjoint(self.node.ancestors)

    async def poll_original(self, destination: Destination) -> bool:
        """Whether the original owns the destination, and has been active since an earlier call."""
        return (
            self.is_original(await read_marker(destination, OWNER))
            and await self._query.poll(destination)
            # A takeover, or a volume that was unmounted meanwhile, also removes the query.
            and self.is_original(await read_marker(destination, OWNER))
        )

    async def _inherits(self, destination: Destination, owner: Marker | None) -> bool:
        """Whether an earlier takeover, or a join, also covers this destination."""
        if owner is None or not self.is_member() or not self._replaces(owner):
            return False
        if owner.cluster == self._empty_predecessor():
            return True
        # A restored copy may have taken over its own locations, and now has the settings of its
        # live original. All members use the same bucket, so a takeover never misses one.
        at = self.fence.read_ledger().replaced[owner.cluster]
        return not isinstance(destination, S3Storage) and not await used_since(destination, at)

    def _replaces(self, marker: Marker | None) -> bool:
        if marker is None:
            return False
        at = self.fence.read_ledger().replaced.get(marker.cluster)
        # A later marker means that the replaced cluster has claimed the destination back.
        taken_over = at is not None and (marker.since is None or marker.since < at)
        return taken_over or marker.cluster == self._empty_predecessor()

    async def _register_stale_copy(self, destination: Destination, status: Status) -> Status:
        """Register this stale history as a second writer, which also blocks the other one.

        Either history may reference objects that the other considers garbage. Backups are
        self-contained, so only a hub that was overtaken while it ran stops the other's backups.
        """
        blocks = self._kind == "storage" or self.fence.overtaken
        if blocks and self.is_member() and not await destination.read_marker(self.copy_marker):
            await destination.write_marker(self.copy_marker, msgspec.json.encode(self.marker()))
            if not await self.fence.is_stale(destination):  # another member has just taken over
                await destination.delete_marker(self.copy_marker)
                return await evaluate(destination, self.cluster)
        others = tuple(each for each in status.other_writers if each.cluster != self.cluster)
        return Status("stale", status.owner, others)

    async def renew(self, destination: Destination, status: Status) -> None:
        """Advance the token of an owner whose data has changed. `status` was just checked."""
        if status.state in ("owned", "shared") and self.is_member() and not self.node.replica:
            with suppress(ClusterError):  # without a quorum, the data does not change either
                await self.fence.advance(destination)

    async def confirm(
        self, destination: Destination, check: Callable[[], Awaitable[Status]], *, force: bool
    ) -> Status:
        """Check the status and advance the token, before a deletion or backup."""
        if (status := await check()).state == "owned":
            await self.fence.advance(destination, force=force)
            if remaining_s := self.fence.probation_s():
                await self._clock.sleep(remaining_s)
                return await check()
        return status

    async def claim(self, destination: Destination, before: Status, found: set[str]) -> None:
        """Take ownership. `found` names further clusters whose data is at the destination."""
        displaced = found | {each.cluster for each in before.displaced(self.cluster)}
        displaced.discard(self.cluster)
        supersede = before.state not in ("owned", "empty")
        await self.fence.record_takeover(destination, displaced, self.now(), supersede=supersede)
        await self.fence.advance(destination, force=True)
        if before.state != "owned":
            await owner_markers.take_over(destination, self.marker())


def describe_empty_hub(location: str) -> str:
    """The problem of a status with `needs_restore`."""
    return f"this hub has no releases, but {location} holds the data of another hub"


def require_claimable(status: Status, location: str, *, force: bool) -> None:
    """Raise StateConflict if a claim would let an empty hub delete another hub's data."""
    # After a disaster, replacement nodes may have started before anyone ran a restore.
    if status.needs_restore and not force:
        raise StateConflict(
            f"{describe_empty_hub(location)}. {RESTORE_ADVICE}. "
            "To let that data expire instead, run `hexhub takeover --force`."
        )
