"""A member's primary storage, and the storage of the other kind that a migration needs."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Literal, TypeAlias

import structlog

from hexhub.errors import HubError, Unavailable
from hexhub.runtime.shielding import shield
from hexhub.storage import Spooled, Storage
from hexhub.storage.copying.verified_copy import copy_object
from hexhub.storage.member_backends import MemberBucket, MemberDisk
from hexhub.storage.spool import Spool

CHECK_TIMEOUT_S = 8.0

Backend: TypeAlias = MemberBucket | MemberDisk


class StoragePair:
    """Opens the second storage on demand. It then stays open, because peers may still write to it.

    `bucket_digest` identifies the bucket settings, and is empty without S3_BUCKET.
    """

    def __init__(
        self,
        primary: Backend,
        open_second: Callable[[], Awaitable[Backend]],
        spool: Spool,
        bucket_digest: str,
    ) -> None:
        self.primary = primary
        self.kind: Literal["local", "s3"] = "local" if isinstance(primary, MemberDisk) else "s3"
        self.bucket_digest = bucket_digest
        self.second: Backend | None = None
        self.error: str | None = None
        """Why the second storage could not be opened or filled."""
        self._open_second = open_second
        self._opening: asyncio.Task[None] | None = None
        self._spool = spool

    @property
    def bucket(self) -> MemberBucket | None:
        """The bucket, if it is open."""
        both = (self.primary, self.second)
        return next((each for each in both if isinstance(each, MemberBucket)), None)

    @property
    def disk(self) -> MemberDisk | None:
        """The local storage, if it is open."""
        both = (self.primary, self.second)
        return next((each for each in both if isinstance(each, MemberDisk)), None)

    async def open_second(self) -> Backend | None:
        """Return the second storage; None if it cannot be opened, with the reason in `error`."""
        if self.second is None:
            if self._opening is None or self._opening.done():
                self._opening = asyncio.create_task(self._open())
            await shield(self._opening)
        return self.second

    async def prepare_second(self) -> None:
        """Open the second storage and test it. `error` is then None if it accepts objects.

        An unreachable bucket opens too, and the operator may have deleted a storage that is still
        open from an earlier migration.
        """
        if (second := await self.open_second()) is None:
            return
        try:
            async with asyncio.timeout(CHECK_TIMEOUT_S):
                if isinstance(second, MemberBucket):
                    await second.check()
                else:
                    await second.local.create_folder()
                    if not await second.writable():
                        raise Unavailable("STORAGE_PATH is read-only or full")
        except (HubError, OSError) as error:  # TimeoutError is an OSError without a message
            self.error = str(error) or "it does not respond"
        else:
            self.error = None

    async def _open(self) -> None:
        try:
            self.second, self.error = await self._open_second(), None
        except (HubError, OSError) as error:
            if str(error) != self.error:
                structlog.get_logger().warning("cannot open the second storage", reason=str(error))
            self.error = str(error)

    async def copy(
        self, source: Storage, checksum: bytes, store: Callable[[Spooled], Awaitable[None]]
    ) -> None:
        """Read and verify an object, and pass it to `store`. Raises NotFound, Damaged."""
        await copy_object(source, checksum, self._spool, store)

    async def close(self) -> None:
        """Close the second storage."""
        if self._opening is not None:
            self._opening.cancel()
            await asyncio.gather(self._opening, return_exceptions=True)
        if self.second is not None:
            await self.second.close()
