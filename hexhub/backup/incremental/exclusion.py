"""Allows one writer per destination: markers exclude other clusters, a lease other members."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from cluster import ClusterError, using_disk_reserve
from hexhub.backup.archive.write import Source
from hexhub.backup.ownership import BackupOwnership, NotOwner
from hexhub.domain.operations import backups
from hexhub.errors import StateConflict, Unavailable
from hexhub.storage.ownership.fence import Destination
from hexhub.storage.ownership.owner_markers import Marker

RENEW_S = backups.LEASE.total_seconds() / 4
RELEASE_TIMEOUT_S = 3.0


class Lease:
    """The right to change the destination. `previous` is the token of the last holder."""

    def __init__(
        self,
        destination: Destination,
        source: Source,
        ownership: BackupOwnership,
        owner: Marker,
        token: str,
        previous: str | None,
    ) -> None:
        self._destination = destination
        self._source = source
        self._ownership = ownership
        self.owner = owner
        self.token = token
        self.previous = previous

    async def renew(self) -> None:
        """Extend the lease. Raises StateConflict if another member has acquired it since."""
        store, now = self._source.node.store, self._source.now()
        await store.transact(backups.renew_lease, self.token, now + backups.LEASE)

    @asynccontextmanager
    async def confirmed(self) -> AsyncIterator[None]:
        """Confirm ownership and the lease, and abort the block long before the lease can expire."""
        clock = self._source.clock
        deadline = clock.monotonic() + 2 * RENEW_S
        await self.renew()
        if await self._ownership.require_owner(self._destination) != self.owner:
            raise NotOwner("the backup destination was claimed or emptied during the backup")
        try:
            if clock.monotonic() >= deadline:
                raise TimeoutError
            async with asyncio.timeout(deadline - clock.monotonic()):
                yield
        except TimeoutError:
            raise Unavailable("the backup destination did not respond in time") from None


@asynccontextmanager
async def hold(
    destination: Destination, source: Source, ownership: BackupOwnership
) -> AsyncIterator[Lease]:
    """Hold the lease for the duration of the block. Raises NotOwner, BackupRunning."""
    owner = await ownership.begin_backup(destination)
    store, token = source.node.store, secrets.token_hex()
    previous = await store.transact(
        backups.acquire_lease, token, owner.cluster, source.node.settings.name, source.now()
    )
    lease = Lease(destination, source, ownership, owner, token, previous)

    async def keep_alive() -> None:
        while True:
            await source.clock.sleep(RENEW_S)
            with suppress(ClusterError):  # `confirmed` detects a lost lease
                await lease.renew()

    renewing = asyncio.create_task(keep_alive())
    try:
        yield lease
    finally:
        renewing.cancel()
        await asyncio.gather(renewing, return_exceptions=True)
        with suppress(ClusterError, StateConflict, TimeoutError):  # it then expires
            async with asyncio.timeout(RELEASE_TIMEOUT_S):
                with using_disk_reserve():  # a full disk must not delay another voter's backups
                    await store.transact(backups.renew_lease, token, None)
