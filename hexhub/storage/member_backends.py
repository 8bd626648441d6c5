"""The backends of a cluster member, which enforce the rules that concern the whole cluster.

They refuse writes that the other members could not read. During a migration, they also apply each
write and erasure to the second storage, and read from it what they lack. These are subclasses rather
than wrappers, so that all other code sees the backend that STORAGE_TYPE selects.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Protocol, cast

from hexhub.errors import NotFound, Unavailable
from hexhub.runtime.task_runner import for_each
from hexhub.storage import Blob, Spooled, Storage
from hexhub.storage.peers.storage import PeerStorage
from hexhub.storage.s3.downloads import S3Blob
from hexhub.storage.s3.storage import S3Storage

MEMBER_MARKERS = ".hexhub-members"
"""Separate from the ownership markers, whose presence means that a storage is in use."""


class Policy(Protocol):
    """The cluster's rules for a member's primary storage."""

    async def before_write(self) -> Storage | None:
        """Return the second storage during a migration. Raises Unavailable to refuse the write."""
        ...

    def before_sweep(self) -> None:
        """Raise DeletionRefused while garbage collection is suspended."""

    async def erase_second(self, checksum: bytes) -> None:
        """Erase an object from the second storage, if one is in use."""

    async def read_second(
        self, checksum: bytes, store: Callable[[Spooled], Awaitable[None]]
    ) -> bool:
        """Pass the second storage's copy of an object to `store`. Returns whether that succeeded."""
        ...

    async def second_writable(self) -> bool:
        """Whether the second storage accepts writes; True without a migration."""
        ...


class _Member:
    """The rules of both backends. A backend has no policy while it is the second storage."""

    policy: Policy | None = None

    async def sweep(self, keep: Iterable[bytes], *, older_than_s: float, applied: int = 0) -> int:
        """Collect garbage. Raises DeletionRefused during a migration."""
        if self.policy is not None:
            self.policy.before_sweep()
        return await cast(Storage, super()).sweep(keep, older_than_s=older_than_s, applied=applied)

    async def erase(self, checksum: bytes) -> None:
        """Erase an object, during a migration also from the second storage."""
        try:
            await cast(Storage, super()).erase(checksum)
        finally:
            if self.policy is not None:
                await self.policy.erase_second(checksum)

    async def writable(self) -> bool:
        """Whether every storage that a write needs accepts it."""
        is_writable = await cast(Storage, super()).writable()
        return is_writable and (not self.policy or await self.policy.second_writable())


class MemberBucket(_Member, S3Storage):
    """A member's bucket."""

    async def put(self, spooled: Spooled) -> None:
        """Upload an object. During a migration, also store it on a majority of voters."""
        second = await self.policy.before_write() if self.policy else None
        await super().put(spooled)
        if second is not None:
            await second.put(spooled)

    async def keep(self, spooled: Spooled) -> None:
        """Upload an object. During a migration, also store it on this node."""
        second = await self.policy.before_write() if self.policy else None
        await super().put(spooled)
        if second is not None:
            await second.keep(spooled)

    async def open(self, checksum: bytes) -> S3Blob:
        """Look up an object. During a migration, a missing one is uploaded from the disks first."""
        try:
            return await super().open(checksum)
        except NotFound:
            if not (self.policy and await self.policy.read_second(checksum, super().put)):
                raise
        return await super().open(checksum)

    async def write_member_marker(self, name: str) -> None:
        """Create a marker for other members to read. Raises Unavailable."""
        await self.connection.write_key(self._member_key(name), name.encode())

    async def has_member_marker(self, name: str) -> bool:
        """Whether another member's marker is in this bucket. Raises Unavailable."""
        return await self.connection.read_key(self._member_key(name), len(name)) == name.encode()

    async def delete_member_marker(self, name: str) -> None:
        """Delete a marker of this member. Raises Unavailable."""
        await self.connection.delete_key(self._member_key(name))

    def _member_key(self, name: str) -> str:
        return self._key_of(f"{MEMBER_MARKERS}/{name}")


class MemberDisk(_Member, PeerStorage):
    """A member's replicated local storage."""

    async def put(self, spooled: Spooled) -> None:
        """Store an object on a majority of voters, and during a migration in the bucket."""
        if self.policy and (second := await self.policy.before_write()):
            await second.put(spooled)  # first, because the disk moves the spooled file
        await super().put(spooled)

    async def keep(self, spooled: Spooled) -> None:
        """Store an object on this node, and during a migration in the bucket."""
        if self.policy and (second := await self.policy.before_write()):
            await second.keep(spooled)
        await super().keep(spooled)

    async def keep_many(self, objects: Sequence[Spooled]) -> None:
        """Like `keep`, for small objects."""
        if self.policy and (second := await self.policy.before_write()):
            await for_each(objects, second.keep)
        await super().keep_many(objects)

    async def store_copy(self, spooled: Spooled) -> None:
        """Store an object of the bucket on this disk. Raises StorageFull above the disk reserve."""
        async with self._copies.claim_copy(self.local, [spooled.checksum], spooled.size):
            await self.local.put(spooled)

    async def _store_for_read(self, spooled: Spooled) -> None:
        destination = self._copies.destination
        async with self._copies.claim_copy(destination, [spooled.checksum], spooled.size):
            await destination.put(spooled)
        await self._writer.hand_over([spooled])

    async def open(self, checksum: bytes) -> Blob:
        """Open an object. During a migration, the bucket supplies one that no peer can."""
        try:
            return await super().open(checksum)
        except (NotFound, Unavailable):
            if not (self.policy and await self.policy.read_second(checksum, self._store_for_read)):
                raise
        return await super().open(checksum)
