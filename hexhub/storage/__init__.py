"""The storage protocol: immutable objects addressed by SHA-256. This is a public API."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Protocol

from hexhub.errors import NotFound
from hexhub.storage.damage import Damage, Damaged


@dataclass(frozen=True, slots=True)
class Spooled:
    """A received body: its temporary file, size in bytes and SHA-256.

    A small body may be held only in `data`. In that case no file exists at `path` yet.
    """

    path: Path
    size: int
    checksum: bytes
    data: bytes | None = None

    def read(self) -> bytes:
        """Return the whole body. Blocks if it is in a file."""
        return self.path.read_bytes() if self.data is None else self.data


class Blob(Protocol):
    """A stored object, opened for reading."""

    size: int
    path: Path | None
    """The object's local file; None for remote storage."""

    async def read(self) -> bytes:
        """Read the whole object into memory. Use only for small objects."""
        ...

    def chunks(self, start: int, end: int) -> AsyncIterator[bytes]:
        """Stream the bytes in [start, end), in chunks of at most 1 MiB."""
        ...


class Storage(Protocol):
    """A content-addressed store of immutable objects.

    A new member must be optional for implementers: give it a default in `custom.CustomStorage`.
    """

    @property
    def damage(self) -> Damage:
        """The objects that are known to be missing or corrupt. Optional for implementers."""
        ...

    @property
    def damaged(self) -> int:
        """The number of damaged objects that have not been repaired."""
        ...

    @property
    def repaired(self) -> int:
        """The number of objects repaired since this node started."""
        ...

    @property
    def behind(self) -> int:
        """The number of referenced objects that this node has not yet replicated."""
        ...

    async def put(self, spooled: Spooled) -> None:
        """Store an object, and return once it is durable on a quorum. Idempotent.

        The spooled file may be moved. Raises StorageFull, and NoQuorum in a cluster.
        """
        ...

    async def keep(self, spooled: Spooled) -> None:
        """Like `put`, but without a quorum. For objects that can be fetched again.

        May raise StorageFull while there is still room for `put`.
        """
        ...

    async def open(self, checksum: bytes) -> Blob:
        """Find an object and verify it. Raises errors.NotFound, Damaged."""
        ...

    def names(self) -> AsyncIterator[tuple[bytes, int, datetime]]:
        """List the checksum, size in bytes and modification time of every object."""
        ...

    async def redirect(self, checksum: bytes) -> str | None:
        """Return a presigned download URL, or None if this node must serve the object."""
        ...

    async def sweep(self, keep: Iterable[bytes], *, older_than_s: float, applied: int = 0) -> int:
        """Delete objects that are not in `keep` and are older than the limit. Returns the count.

        `applied` is the log index at which `keep` was read. Nothing is deleted until every member
        has applied it. Raises DeletionRefused unless this cluster owns the storage.
        """
        ...

    async def writable(self) -> bool:
        """Check cheaply whether a put could succeed. Takes a few seconds at most."""
        ...

    async def erase(self, checksum: bytes) -> None:
        """Permanently delete an object from this node and from the bucket, if any. Idempotent.

        The tables must no longer reference the object. Raises DeletionRefused, like `sweep`.
        """
        ...

    async def close(self) -> None:
        """Release the backend's connections, threads and files."""


async def open_referenced(storage: Storage, checksum: bytes) -> Blob:
    """Open an object that a row references. A missing object is damage (503), never a 404."""
    try:
        return await storage.open(checksum)
    except NotFound:
        storage.damage.record(checksum, "missing")
        raise Damaged("this object is missing from the storage of this node") from None
