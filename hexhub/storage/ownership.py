"""Records which cluster owns a bucket prefix or directory, and allows only that cluster to delete.

Two kinds of marker are stored in `.hexhub/` next to the objects:

    owner             the cluster that may delete objects
    writer-CLUSTER    one per cluster that stores objects here, written before its first object

A cluster deletes only while it is the owner and the only writer. Two clusters that claim at the same
moment therefore block each other, and no conditional write is needed (not every S3 server has one).
Leaving, restoring and recovering all generate a new cluster ID.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Literal, Protocol, TypeAlias

import msgspec
import structlog

from hexhub.errors import StateConflict
from hexhub.storage.local import LocalStorage
from hexhub.storage.s3 import S3Storage

if TYPE_CHECKING:
    from hexhub.storage.custom import CustomStorage

Backend: TypeAlias = "LocalStorage | S3Storage | CustomStorage"
State: TypeAlias = Literal["owned", "empty", "shared", "foreign", "unclaimed", "unknown"]

OWNER = "owner"
WRITER = "writer-"


class DeletionRefused(StateConflict):
    """This cluster cannot prove that the objects in the storage are its own."""


class Marker(msgspec.Struct, frozen=True):
    """The content of a marker. `node` and `since` help an operator to identify the cluster."""

    cluster: str
    node: str = "unknown"
    since: datetime | None = None

    def __str__(self) -> str:
        return f"cluster {self.cluster} (node {self.node})"


@dataclass(frozen=True, slots=True)
class Status:
    state: State
    owner: Marker | None = None
    other_writers: tuple[Marker, ...] = ()

    @property
    def problem(self) -> str | None:
        """Why this cluster must not delete objects, or None."""
        writers = ", ".join(map(str, self.other_writers))
        return {
            "shared": f"the storage has a second writer: {writers}",
            "foreign": f"the storage is owned by {self.owner}",
            "unclaimed": "the storage has no owner and held objects before this cluster used it",
            "unknown": "the ownership marker has not been read",
        }.get(self.state)


class Tenant(Protocol):
    """The cluster that uses the storage."""

    cluster: str
    node: str

    def is_member(self) -> bool:
        """Whether this node still belongs to the cluster."""
        ...

    def own_objects(self) -> list[bytes]:
        """A sample of the referenced objects; empty if the tables were copied from another cluster."""
        ...

    def predecessor(self) -> str | None:
        """The single-node cluster that this node dissolved by joining, until `set_predecessor(None)`."""
        ...

    def set_predecessor(self, cluster: str | None) -> None:
        """Record the single-node cluster that this node dissolved, or clear it with None."""


class Ownership:
    """`private`: the storage is part of this node's data directory, so it needs no marker until
    another cluster leaves one there.
    """

    def __init__(
        self, backend: Backend, tenant: Tenant, now: Callable[[], datetime], *, private: bool
    ) -> None:
        self._backend = backend
        self._tenant = tenant
        self._now = now
        self._private = private
        self._writer = WRITER + tenant.cluster
        self._is_writer = False
        self._lock = asyncio.Lock()
        self.cluster = tenant.cluster
        self.status = Status("owned" if private else "unknown")
        """The result of the last check, for reporting. Deletion always checks again."""

    async def register_writer(self) -> None:
        """Record this cluster as a writer before it stores an object."""
        if self._private:
            return
        # Never cached: a claim by another cluster deletes the marker at any time.
        if await self._backend.read_marker(self._writer) is None:
            await self.refresh(writing=True)
        self._is_writer = True

    async def require_exclusive(self) -> None:
        """Raise DeletionRefused unless this cluster is the owner and the only writer."""
        self.require_member()
        if problem := (await self.refresh()).problem:
            raise DeletionRefused(
                f"objects cannot be deleted: {problem}. If no other cluster uses this storage, "
                "run `hexhub storage claim`."
            )

    async def refresh(self, *, writing: bool = False) -> Status:
        """Read the markers, and claim the storage automatically where that is safe."""
        async with self._lock:
            await self._succeed_predecessor()
            names = await self._backend.list_markers()
            if self._private and not names:
                return self._update(Status("owned"))
            if self._writer in names:
                self._is_writer = True
            elif self._tenant.is_member() and await self._register(names, writing=writing):
                names = await self._backend.list_markers()
            return self._update(await evaluate(self._backend, self.cluster, names))

    async def dissolve(self) -> None:
        """Record that this cluster ends, because its only member joins another one.

        It may still store objects until it closes, so its markers are replaced after the restart.
        """
        await asyncio.to_thread(self._tenant.set_predecessor, self.cluster)

    async def _succeed_predecessor(self) -> None:
        """Replace the markers of a dissolved cluster, which would block deletion indefinitely."""
        predecessor = self._tenant.predecessor()
        if predecessor in (None, self.cluster) or not self._tenant.is_member():
            return
        if (await _read(self._backend, OWNER)).cluster == predecessor:
            await write_claim(self._backend, self._marker())
        await self._backend.delete_marker(f"{WRITER}{predecessor}")
        await asyncio.to_thread(self._tenant.set_predecessor, None)

    async def _register(self, names: list[str], *, writing: bool) -> bool:
        """Write this cluster's markers if it uses the storage. Returns whether it does.

        The automatic claim is decided only here, before the first write. Afterwards a newcomer
        references stored objects too, and would look like an upgraded cluster.
        """
        established = self._private or await self._stored_objects_before()
        if not (established or writing or self._is_writer):
            return False
        # Another member may have registered and stored an object since `names` was listed.
        first_use = not self._is_writer and await self._backend.read_marker(self._writer) is None
        if OWNER not in names and ((established and first_use) or await self._backend.is_empty()):
            await self._write(OWNER)
        await self._write(self._writer)
        self._is_writer = True
        return True

    async def _stored_objects_before(self) -> bool:
        sample = self._tenant.own_objects()
        return len(await self._backend.missing(sample)) < len(sample)

    async def claim(self) -> Status:
        """Take ownership and unregister all other writers. A running writer registers again."""
        self.require_member()
        async with self._lock:
            if not self._private or await self._backend.list_markers():
                await take_over(self._backend, self._marker())
        structlog.get_logger().warning("storage claimed", cluster=self.cluster)
        return await self.refresh()

    def require_member(self) -> None:
        """Raise DeletionRefused if this node is no longer a cluster member."""
        if not self._tenant.is_member():
            raise DeletionRefused(
                "this node is no longer a cluster member: run the command on a member"
            )

    def _update(self, status: Status) -> Status:
        if status.problem and status.problem != self.status.problem:
            structlog.get_logger().warning("garbage collection is disabled", reason=status.problem)
        self.status = status
        return status

    def _marker(self) -> Marker:
        return Marker(self.cluster, self._tenant.node, self._now())

    async def _write(self, name: str) -> None:
        await self._backend.write_marker(name, msgspec.json.encode(self._marker()))


async def _read(backend: Backend, name: str) -> Marker:
    try:
        return msgspec.json.decode(await backend.read_marker(name) or b"", type=Marker)
    except (msgspec.DecodeError, UnicodeDecodeError):
        return Marker("unknown")  # an unreadable marker counts as another cluster's


def _other_writers(cluster: str, names: list[str]) -> list[str]:
    return sorted(name for name in names if name.startswith(WRITER) and name != WRITER + cluster)


async def evaluate(backend: Backend, cluster: str, names: list[str]) -> Status:
    """Determine a cluster's status from the markers with these names."""
    others = tuple([await _read(backend, name) for name in _other_writers(cluster, names)])
    if OWNER not in names:
        empty = not others and await backend.is_empty()
        return Status("empty" if empty else "unclaimed", None, others)
    owner = await _read(backend, OWNER)
    if owner.cluster != cluster:
        return Status("foreign", owner, others)
    return Status("shared" if others else "owned", owner, others)


async def take_over(backend: Backend, marker: Marker) -> None:
    """Record a cluster as the owner, and unregister all other writers."""
    names = await backend.list_markers()
    await write_claim(backend, marker)
    for name in _other_writers(marker.cluster, names):
        await backend.delete_marker(name)


async def is_unused(backend: Backend) -> bool:
    """Whether the storage holds neither objects nor markers."""
    return not await backend.list_markers() and await backend.is_empty()


async def write_claim(backend: Backend, marker: Marker) -> None:
    """Record a cluster as a writer and as the owner."""
    for name in (WRITER + marker.cluster, OWNER):
        await backend.write_marker(name, msgspec.json.encode(marker))
