"""Adapts a backend that implements only the public `Storage` protocol, as of any release.

The node needs more from a backend than the protocol requires: damage tracking, verification and
ownership markers. This adapter derives the first two from `open`. The protocol cannot store markers,
so ownership cannot be proven and nothing is deleted.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncIterator, Iterable
from datetime import datetime

from hexhub.errors import NotFound
from hexhub.storage import Blob, Spooled, Storage
from hexhub.storage.damage import Damage, Damaged
from hexhub.storage.guard import Guard
from hexhub.storage.ownership.storage_ownership import DeletionRefused

NO_DELETION = (
    "objects cannot be deleted: a custom storage backend has no ownership markers. "
    "To delete objects, use a built-in backend or subclass one."
)


class CustomStorage:
    def __init__(self, backend: Storage) -> None:
        self._backend = backend
        self._markers: dict[str, bytes] = {}
        self.damage: Damage = getattr(backend, "damage", Damage())
        self.guard = Guard()

    @property
    def damaged(self) -> int:
        """The number of damaged objects that have not been repaired."""
        return max(self._backend.damaged, len(self.damage))

    @property
    def repaired(self) -> int:
        """The number of objects repaired since this node started."""
        return max(self._backend.repaired, self.damage.repaired)

    @property
    def behind(self) -> int:
        """The number of referenced objects that this node has not yet replicated."""
        return self._backend.behind

    async def put(self, spooled: Spooled) -> None:
        """Store an object durably."""
        await self._backend.put(spooled)
        self.damage.mark_present(spooled.checksum)

    async def keep(self, spooled: Spooled) -> None:
        """Store an object that can be fetched again."""
        await self._backend.keep(spooled)
        self.damage.mark_present(spooled.checksum)

    async def open(self, checksum: bytes) -> Blob:
        """Find an object, which the backend verifies. Raises NotFound, Damaged."""
        try:
            blob = await self._backend.open(checksum)
        except Damaged:
            self.damage.record(checksum, "corrupt")
            raise
        self.damage.mark_present(checksum)
        return blob

    async def verify(self, checksum: bytes) -> int:
        """Hash an object and return its size. `open` may use a cached result. Raises as it does."""
        blob, digest = await self.open(checksum), hashlib.sha256()
        async for chunk in blob.chunks(0, blob.size):
            await asyncio.to_thread(digest.update, chunk)
        if digest.digest() != checksum:
            self.damage.record(checksum, "corrupt")
            raise Damaged("the stored object does not match its checksum")
        self.damage.mark_intact(checksum)
        return blob.size

    async def missing(self, checksums: Iterable[bytes]) -> list[bytes]:
        """Return the objects that do not exist or cannot be used."""
        absent = []
        for checksum in checksums:
            try:
                await self.open(checksum)
            except (NotFound, Damaged):
                absent.append(checksum)
        return absent

    def names(self) -> AsyncIterator[tuple[bytes, int, datetime]]:
        """List the checksum, size and modification time of every object."""
        return self._backend.names()

    async def is_empty(self) -> bool:
        """Whether the backend has no objects."""
        async for _ in self.names():
            return False
        return True

    async def redirect(self, checksum: bytes) -> str | None:
        """Return a download URL, or None if this node must serve the object."""
        return await self._backend.redirect(checksum)

    async def sweep(self, keep: Iterable[bytes], *, older_than_s: float, applied: int = 0) -> int:
        """Raise DeletionRefused."""
        raise DeletionRefused(NO_DELETION)

    async def erase(self, checksum: bytes) -> None:
        """Raise DeletionRefused."""
        raise DeletionRefused(NO_DELETION)

    async def writable(self) -> bool:
        """Check cheaply whether a put could succeed."""
        return await self._backend.writable()

    async def close(self) -> None:
        """Close the backend."""
        await self._backend.close()

    # Markers last only as long as the process. They never permit a deletion.

    async def list_markers(self) -> list[str]:
        """List the names of the markers."""
        return sorted(self._markers)

    async def read_marker(self, name: str) -> bytes | None:
        """Return a marker's content, or None."""
        return self._markers.get(name)

    async def write_marker(self, name: str, content: bytes) -> None:
        """Create or replace a marker."""
        self._markers[name] = content

    async def delete_marker(self, name: str) -> None:
        """Delete a marker if it exists."""
        self._markers.pop(name, None)
