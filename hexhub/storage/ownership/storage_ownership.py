"""The ownership rule for storage and backup destinations: only the owner deletes or backs up.

These markers are stored next to the objects or backups:

    owner                 the cluster that may delete
    writer-CLUSTER        one per cluster that stores objects here, written before its first object
    writer-CLUSTER-copy   a second history of the owner, such as a clone, uses the destination
    fence                 the owner's fencing token (see fence.py)
    query-CLUSTER-NODE    a restored hub's query whether the owner runs (see owner_queries.py)
    spare-NUMBER          not a marker, but space for one on a full volume (see marker_files.py)

A cluster deletes only while it is the owner and the only writer. Two clusters that claim at the same
moment therefore block each other, and no conditional write is needed (not every S3 server has one).
Leaving, restoring and recovering all generate a new cluster ID.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING, Literal, Protocol, TypeAlias

import msgspec
import structlog

from cluster import ClusterError, Node, markers
from hexhub.clock import Clock
from hexhub.errors import StateConflict, Unavailable
from hexhub.health import membership
from hexhub.runtime.task_runner import Task
from hexhub.schema import empty_node
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.disk.marker_files import OWNER as OWNER, WRITER
from hexhub.storage.ownership import owner_queries
from hexhub.storage.ownership.fence import Destination, Fence, used_since
from hexhub.storage.ownership.ledger import Kind
from hexhub.storage.s3.storage import S3Storage

if TYPE_CHECKING:
    from hexhub.storage.custom import CustomStorage

Backend: TypeAlias = "LocalStorage | S3Storage | CustomStorage"
State: TypeAlias = Literal["owned", "empty", "shared", "foreign", "unclaimed", "stale", "unknown"]

COPY = "-copy"
EMPTY_PREDECESSOR = "empty-predecessor"
TOKEN_PAUSE_S = 1.0
ATTACHMENT_TIMEOUT_S = 10.0
RESTORE_ADVICE = (
    "If the original hub was lost, stop this node and run `hexhub backup restore`. "
    "Otherwise join its cluster, or configure another location"
)
DETACHED = "the storage holds neither this hub's releases nor its markers"
AWAITS_VOTERS = "no reachable voter has them (start the other voters)"
DETACHED_ADVICE = (
    "mount the volume or correct the storage settings, and restart the node. "
    "To use a new location, first copy or migrate the objects (docs/operations/storage.md). "
    "If the objects are lost, restore a backup, or run `hexhub storage claim` to continue without them"
)


class DeletionRefused(StateConflict):
    """This cluster cannot prove that the objects in the storage are its own."""


class Marker(msgspec.Struct, frozen=True):
    """The content of a marker. `node` and `since` help an operator to identify the cluster."""

    cluster: str
    node: str = "unknown"
    since: datetime | None = None
    origin: str | None = None
    """The first cluster of the line from which this one was restored or recovered."""

    def __str__(self) -> str:
        return f"cluster {self.cluster} (node {self.node})"


@dataclass(frozen=True, slots=True)
class Status:
    state: State
    owner: Marker | None = None
    other_writers: tuple[Marker, ...] = ()
    needs_restore: bool = False
    """Whether a hub without releases found the data of another hub."""
    detachment: str | None = None
    """Why the storage is detached. It names locations, and is only for operators."""

    @property
    def detached(self) -> bool:
        """Whether the storage is not the one that holds the hub's releases."""
        return self.detachment is not None

    @property
    def diverged(self) -> bool:
        """Whether two histories of the owner use the destination."""
        clusters = {each.cluster for each in self.other_writers}
        copied = self.state == "shared" and self.owner and self.owner.cluster in clusters
        return self.state == "stale" or bool(copied)

    def displaced(self, cluster: str) -> list[Marker]:
        """The other clusters, and the copy of this one, that its claim would unregister."""
        owners = [self.owner] if self.owner and self.owner.cluster != cluster else []
        return list({each.cluster: each for each in (*owners, *self.other_writers)}.values())

    @property
    def problem(self) -> str | None:
        """Why this cluster must not delete objects, or None."""
        if self.detached:
            return self.detachment
        writers = ", ".join(map(str, self.other_writers))
        return {
            "shared": f"the storage has a second writer: {writers}"
            + (", a copy of this hub" if self.diverged else ""),
            "stale": "this hub is a stale copy: the storage was used with newer or different data",
            "foreign": f"the storage is owned by {self.owner}",
            "unclaimed": "the storage has no owner and held objects before this cluster used it",
            "unknown": "the ownership marker has not been verified",
        }.get(self.state)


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
        names = names or await list_claims(destination)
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
                    status = await self._object(destination, status)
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
            self.is_original(await _read(destination, OWNER))
            and await self._query.poll(destination)
            # A takeover, or a volume that was unmounted meanwhile, also removes the query.
            and self.is_original(await _read(destination, OWNER))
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

    async def _object(self, destination: Destination, status: Status) -> Status:
        """Register this stale history as a second writer, which also blocks the other one.

        Either history may reference objects that the other considers garbage. Backups are
        self-contained, so only a hub that was overtaken while it ran stops the other's backups.
        """
        objects = self._kind == "storage" or self.fence.overtaken
        if objects and self.is_member() and not await destination.read_marker(self.copy_marker):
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
            await take_over(destination, self.marker())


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


class Tenant(Protocol):
    """The cluster that uses the storage."""

    def is_copy(self) -> bool:
        """Whether the tables were restored or recovered from another cluster."""
        ...

    def own_objects(self) -> list[bytes]:
        """A sample of the referenced objects; empty if the tables were copied from another cluster."""
        ...

    def is_read_only(self) -> bool:
        """Whether the hub must not store objects in another cluster's storage."""
        ...

    def predecessor(self) -> str | None:
        """The single-node cluster that this node dissolved by joining, until `set_predecessor(None)`."""
        ...

    def set_predecessor(self, cluster: str | None) -> None:
        """Record the single-node cluster that this node dissolved, or clear it with None."""


class Attachment(Protocol):
    """Compares the storage with the recorded location of the hub's releases."""

    is_confirmed: bool
    """Whether the last completed check passed."""

    def has_moved(self) -> bool:
        """Whether another location is recorded."""
        ...

    async def check(self, *, is_mounted: bool, is_writer: bool) -> str | None:
        """Return why the storage is detached, or None. Raises if the storage is unavailable.

        `is_mounted`: it has markers. `is_writer`: it has this cluster's. Both hold if it needs none.
        """
        ...

    async def record_if_verified(self) -> None:
        """Record a new location that holds the releases."""

    async def record(self) -> None:
        """Record this location, whatever it holds."""


class Ownership:
    """Guards a node's object storage.

    `private`: the storage is part of this node's data directory, so it needs no marker until
    another cluster leaves one there.
    """

    def __init__(
        self,
        backend: Backend,
        rule: Rule,
        tenant: Tenant,
        attachment: Attachment | None,
        *,
        private: bool,
    ) -> None:
        self._backend = backend
        self.rule = rule
        self._tenant = tenant
        self._attachment = attachment
        self._private = private
        self._writer = WRITER + rule.cluster
        self._is_writer = False
        self._lock = asyncio.Lock()
        self.cluster = rule.cluster
        self.status = Status("owned" if private else "unknown")
        """The result of the last check, for reporting. Deletion always checks again."""

    async def register_writer(self) -> None:
        """Record this cluster as a writer before it stores an object. Raises Unavailable."""
        if self._private:
            if self._is_unconfirmed():
                _require_attached(await self.refresh())
            return
        if self._tenant.is_read_only() and (await self.refresh()).state == "foreign":
            raise Unavailable(
                "this hub is a read-only copy, and stores nothing beside its original: "
                "see `hexhub cluster status`"
            )
        # Never cached: a claim by another cluster deletes the marker at any time.
        name = self.rule.copy_marker if self.status.state == "stale" else self._writer
        is_registered = await self._backend.read_marker(name) is not None
        if not is_registered or self._is_unconfirmed():
            _require_attached(await self.refresh(writing=True))
        self._is_writer = True

    async def require_exclusive(self) -> None:
        """Raise DeletionRefused unless this cluster is the owner and the only writer."""
        self.require_member()
        status = await self.refresh()
        if status.owner is not None and not status.problem:
            status = await self.rule.confirm(self._backend, self.refresh, force=False)
        if status.needs_restore:
            raise DeletionRefused(
                f"objects cannot be deleted: {describe_empty_hub('the storage')}. {RESTORE_ADVICE}."
            )
        if status.detached:
            raise DeletionRefused(
                f"objects cannot be deleted: {status.problem}; {DETACHED_ADVICE}."
            )
        if status.problem:
            raise DeletionRefused(
                f"objects cannot be deleted: {status.problem}. If no other hub uses this storage "
                "or the backup destination, run `hexhub takeover`."
            )

    async def refresh(self, *, writing: bool = False) -> Status:
        """Read the markers, and claim the storage automatically where that is safe."""
        async with self._lock:
            await self._succeed_predecessor()
            names = await list_claims(self._backend)
            if not names:
                self.rule.fence.finish_first_check()
            if detachment := await self._check_attachment(names):
                found = await evaluate(self._backend, self.cluster, names)
                return self._update(replace(found, detachment=detachment))
            if self._private and not names:
                return self._update(Status("owned"))
            if self._writer in names:
                self._is_writer = True
            elif self.rule.is_member() and not (names and self._tenant.is_read_only()):
                await self._register(names, writing=writing)
            is_copy = self._tenant.is_copy()
            listed = names if self._writer in names else None  # registering may have added some
            status = await self.rule.check(self._backend, is_copy=is_copy, names=listed)
            return self._update(status)

    def _is_unconfirmed(self) -> bool:
        return self._attachment is not None and not self._attachment.is_confirmed

    async def _check_attachment(self, names: list[str]) -> str | None:
        if self._attachment is None:
            return None
        return await self._attachment.check(
            is_mounted=self._private or bool(names),
            is_writer=self._private or self._writer in names,
        )

    async def find_detachment(self) -> str | None:
        """Return why the storage is detached, or None.

        Raises Unavailable if a new location cannot be checked. An outage of the recorded one is no
        sign of a mistake.
        """
        if self._attachment is None or self._attachment.is_confirmed:
            return None
        try:
            async with asyncio.timeout(ATTACHMENT_TIMEOUT_S):
                await self.refresh()
        except (Unavailable, OSError):
            if self._attachment.has_moved():
                raise Unavailable(
                    "the storage settings have changed, and the new location is unavailable: "
                    "see `hexhub doctor`"
                ) from None
        return self.status.detachment

    async def poll_original(self) -> bool:
        """See `Rule.poll_original`."""
        return await self.rule.poll_original(self._backend)

    def task(self) -> Task:
        """Return the task that checks the markers and advances the fencing token."""

        async def step() -> None:
            if (status := await self.refresh()).detached:
                return
            if status.owner is not None:
                await self.rule.renew(self._backend, status)
            if self._attachment and self.rule.is_member():
                with suppress(ClusterError):  # repeated by the next step
                    await self._attachment.record_if_verified()

        return self.rule.fence.task("storage_ownership", step, TOKEN_PAUSE_S)

    async def unregister_writer(self) -> None:
        """Stop blocking the garbage collection of the hub that superseded this one."""
        async with self._lock:
            if not self._private and await read_owner(self._backend) != self.cluster:
                await self._backend.delete_marker(self._writer)

    async def dissolve(self) -> None:
        """Record that this cluster ends, because its only member joins another one.

        It may still store objects until it closes, so its markers are replaced after the restart.
        """
        await asyncio.to_thread(self._tenant.set_predecessor, self.cluster)
        with self.rule.node.store.view() as view:
            contents = empty_node.read_contents(view)
        if empty_node.may_discard_backups(contents):
            directory = self.rule.node.settings.directory
            await asyncio.to_thread(markers.write, directory, EMPTY_PREDECESSOR, self.cluster)

    async def _succeed_predecessor(self) -> None:
        """Replace the markers of a dissolved cluster, which would block deletion indefinitely."""
        predecessor = self._tenant.predecessor()
        if predecessor in (None, self.cluster) or not self.rule.is_member():
            return
        if await read_owner(self._backend) == predecessor:
            await write_claim(self._backend, self.rule.marker())
        await self._backend.delete_marker(f"{WRITER}{predecessor}")
        await asyncio.to_thread(self._tenant.set_predecessor, None)

    async def _register(self, names: list[str], *, writing: bool) -> None:
        """Write this cluster's markers if it uses the storage.

        The automatic claim is decided only here, before the first write. Afterwards a newcomer
        references stored objects too, and would look like an upgraded cluster.
        """
        established = self._private or await self._stored_objects_before()
        if not (established or writing or self._is_writer):
            return
        # Another member may have registered and stored an object since `names` was listed.
        first_use = not self._is_writer and await self._backend.read_marker(self._writer) is None
        if OWNER not in names and ((established and first_use) or await self._backend.is_empty()):
            await self._write(OWNER)
        await self._write(self._writer)
        self._is_writer = True

    async def _stored_objects_before(self) -> bool:
        sample = self._tenant.own_objects()
        return len(await self._backend.missing(sample)) < len(sample)

    async def claim(self, *, force: bool = False) -> Status:
        """Take ownership and unregister all other writers. A running writer registers again."""
        self.require_member()
        before = await self.refresh()
        require_claimable(before, "the storage", force=force)
        if self._attachment:
            await self._attachment.record()
        if before.detached:
            before = await self.refresh()
        async with self._lock:
            if self._private and before == Status("owned"):  # other members may have markers
                now = self.rule.now()
                await self.rule.fence.record_takeover(self._backend, set(), now, supersede=False)
            else:
                await self.rule.claim(self._backend, before, set())
        structlog.get_logger().warning("storage claimed", cluster=self.cluster)
        return await self.refresh()

    def require_member(self) -> None:
        """Raise DeletionRefused if this node is no longer a cluster member."""
        if not self.rule.is_member():
            raise DeletionRefused(
                "this node is no longer a cluster member: run the command on a member"
            )

    def _update(self, status: Status) -> Status:
        if status.problem and status.problem != self.status.problem:
            log = structlog.get_logger()
            if status.problem.endswith(AWAITS_VOTERS):
                log.info("storage is waiting for the other voters", reason=status.problem)
            else:
                log.warning("garbage collection is disabled", reason=status.problem)
                if status.detached:
                    log.error("storage detached", reason=status.problem, fix=DETACHED_ADVICE)
        self.status = status
        return status

    async def _write(self, name: str) -> None:
        await self._backend.write_marker(name, msgspec.json.encode(self.rule.marker()))


def advise_detached(problem: str) -> str:
    """Return the next step. A voter that has not responded yet is no sign of lost data."""
    wait = "wait for the other voters. Only if they are lost: " * problem.endswith(AWAITS_VOTERS)
    return wait + DETACHED_ADVICE


def _require_attached(status: Status) -> None:
    if status.detached:  # clients receive this message, so it names no location
        raise Unavailable("the storage does not hold this hub's releases: see `hexhub doctor`")


async def _read(destination: Destination, name: str) -> Marker:
    content = await destination.read_marker(name)
    if content == b"" and name.startswith(WRITER):  # it was created on a full volume
        return Marker(name.removeprefix(WRITER).removesuffix(COPY))
    try:
        return msgspec.json.decode(content or b"", type=Marker)
    except (msgspec.DecodeError, UnicodeDecodeError):
        return Marker("unknown")  # an unreadable marker counts as another cluster's


def _other_writers(cluster: str, names: list[str]) -> list[str]:
    return sorted(name for name in names if name.startswith(WRITER) and name != WRITER + cluster)


async def list_claims(destination: Destination) -> list[str]:
    """The names of the owner and writer markers, and of the queries to the owner."""
    names, prefixes = await destination.list_markers(), (WRITER, owner_queries.PREFIX)
    return [name for name in names if name == OWNER or name.startswith(prefixes)]


async def read_owner(destination: Destination) -> str:
    """The ID of the owning cluster, or `unknown`."""
    return (await _read(destination, OWNER)).cluster


async def evaluate(
    destination: Destination, cluster: str, names: list[str] | None = None
) -> Status:
    """Determine a cluster's status from the owner and writer markers.

    `names` are the markers if they were just listed, because S3 bills every listing.
    """
    names = await list_claims(destination) if names is None else names
    others = tuple([await _read(destination, name) for name in _other_writers(cluster, names)])
    if OWNER not in names:
        empty = not others and await destination.is_empty()
        return Status("empty" if empty else "unclaimed", None, others)
    owner = await _read(destination, OWNER)
    if owner.cluster != cluster:
        return Status("foreign", owner, others)
    return Status("shared" if others else "owned", owner, others)


async def take_over(destination: Destination, marker: Marker) -> None:
    """Record a cluster as the owner, and unregister all other writers."""
    names = await destination.list_markers()
    await write_claim(destination, marker)
    for name in _other_writers(marker.cluster, names):
        await destination.delete_marker(name)


async def is_unused(destination: Destination) -> bool:
    """Whether the storage holds neither objects nor markers."""
    return not await list_claims(destination) and await destination.is_empty()


async def write_claim(destination: Destination, marker: Marker) -> None:
    """Record a cluster as a writer and as the owner."""
    for name in (WRITER + marker.cluster, OWNER):
        await destination.write_marker(name, msgspec.json.encode(marker))
