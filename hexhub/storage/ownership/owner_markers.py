"""Reads and writes the ownership markers, and derives a cluster's status from them.

These markers are stored next to the objects or backups:

    owner                 the cluster that may delete
    writer-CLUSTER        one per cluster that stores objects here, written before its first object
    writer-CLUSTER-copy   a second history of the owner, such as a clone, uses the destination
    fence                 the owner's fencing token (see fence.py)
    query-CLUSTER-NODE    a restored hub's query whether the owner runs (see owner_queries.py)
    spare-NUMBER          not a marker, but space for one on a full volume (disk/marker_files.py)

A cluster deletes only while it is the owner and the only writer. Two clusters that claim at the same
moment therefore block each other, and no conditional write is needed (not every S3 server has one).
Leaving, restoring and recovering all generate a new cluster ID.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Literal, TypeAlias

import msgspec

from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.storage.disk.marker_files import OWNER, WRITER
from hexhub.storage.ownership import owner_queries
from hexhub.storage.ownership.fence import Destination

State: TypeAlias = Literal["owned", "empty", "shared", "foreign", "unclaimed", "stale", "unknown"]

COPY = "-copy"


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


async def read_marker(destination: Destination, name: str) -> Marker:
    content = await destination.read_marker(name)
    if content == b"" and name.startswith(WRITER):  # it was created on a full volume
        return Marker(name.removeprefix(WRITER).removesuffix(COPY))
    try:
        return msgspec.json.decode(content or b"", type=Marker)
    except DECODE_ERRORS:
        return Marker("unknown")  # an unreadable marker counts as another cluster's


def _other_writers(cluster: str, names: list[str]) -> list[str]:
    return sorted(name for name in names if name.startswith(WRITER) and name != WRITER + cluster)


async def list_claims(destination: Destination) -> list[str]:
    """The names of the owner and writer markers, and of the queries to the owner."""
    names, prefixes = await destination.list_markers(), (WRITER, owner_queries.PREFIX)
    return [name for name in names if name == OWNER or name.startswith(prefixes)]


async def read_owner(destination: Destination) -> str:
    """The ID of the owning cluster, or `unknown`."""
    return (await read_marker(destination, OWNER)).cluster


async def evaluate(
    destination: Destination, cluster: str, names: list[str] | None = None
) -> Status:
    """Determine a cluster's status from the owner and writer markers.

    `names` are the markers if they were just listed, because S3 bills every listing.
    """
    names = await list_claims(destination) if names is None else names
    others = tuple(
        [await read_marker(destination, name) for name in _other_writers(cluster, names)]
    )
    if OWNER not in names:
        empty = not others and await destination.is_empty()
        return Status("empty" if empty else "unclaimed", None, others)
    owner = await read_marker(destination, OWNER)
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
