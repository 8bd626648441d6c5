"""Allows one writer per destination: markers exclude other clusters, a lease other members."""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from cluster import ClusterError
from hexhub.backup.incremental.bucket import BackupBucket
from hexhub.backup.write import Source
from hexhub.domain.operations import backups
from hexhub.errors import StateConflict, Unavailable
from hexhub.storage import ownership

RENEW_S = backups.LEASE.total_seconds() / 4
RELEASE_TIMEOUT_S = 3.0


class NotOwner(StateConflict):
    """This cluster cannot prove that the backups at the destination are its own."""


def own_marker(source: Source) -> ownership.Marker:
    """This cluster's marker. Raises NotOwner on a former member."""
    if source.node.removed or source.node.former_member:
        raise NotOwner("this node is no longer a cluster member: run the command on a member")
    status = source.node.status()
    return ownership.Marker(status.cluster, status.node, source.now())


async def read_status(bucket: BackupBucket, cluster: str) -> ownership.Status:
    """Read the markers without changing them."""
    return await ownership.evaluate(bucket, cluster, await bucket.list_markers())


def describe_problem(status: ownership.Status) -> str | None:
    """Why this cluster must not write to the destination, or None."""
    reason = {
        "foreign": f"belongs to {status.owner}",
        "shared": f"is also used by {', '.join(map(str, status.other_writers))}",
        "unclaimed": "holds backups but has no owner",
    }.get(status.state)
    return reason and (
        f"the backup destination {reason}. If no other cluster uses it, run "
        "`hexhub backup claim`; otherwise choose another prefix in HEXHUB_BACKUP_DIR"
    )


async def require_owner(bucket: BackupBucket, source: Source) -> ownership.Marker:
    """Return the owner marker, after claiming an empty destination. Raises NotOwner.

    Unlike in a hub's storage, a second cluster never registers as a writer. Its manifests would
    be restored instead of the owner's.
    """
    marker = own_marker(source)
    status = await read_status(bucket, marker.cluster)
    if status.state == "empty":
        await ownership.write_claim(bucket, marker)
        status = await read_status(bucket, marker.cluster)
    if status.state != "owned" or status.owner is None:
        raise NotOwner(describe_problem(status) or "the backup bucket lost the ownership marker")
    return status.owner


class Lease:
    """The right to change the destination. `previous` is the token of the last holder."""

    def __init__(
        self,
        bucket: BackupBucket,
        source: Source,
        owner: ownership.Marker,
        token: str,
        previous: str | None,
    ) -> None:
        self._bucket = bucket
        self._source = source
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
        deadline = time.monotonic() + 2 * RENEW_S
        await self.renew()
        if await require_owner(self._bucket, self._source) != self.owner:
            raise NotOwner("the backup destination was claimed or emptied during the backup")
        try:
            if time.monotonic() >= deadline:
                raise TimeoutError
            async with asyncio.timeout(deadline - time.monotonic()):
                yield
        except TimeoutError:
            raise Unavailable("the backup bucket did not respond in time") from None


@asynccontextmanager
async def hold(bucket: BackupBucket, source: Source) -> AsyncIterator[Lease]:
    """Hold the lease for the duration of the block. Raises NotOwner, BackupRunning."""
    owner = await require_owner(bucket, source)
    store, token = source.node.store, secrets.token_hex()
    previous = await store.transact(
        backups.acquire_lease, token, owner.cluster, source.node.settings.name, source.now()
    )
    lease = Lease(bucket, source, owner, token, previous)

    async def keep_alive() -> None:
        while True:
            await asyncio.sleep(RENEW_S)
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
                await store.transact(backups.renew_lease, token, None)
