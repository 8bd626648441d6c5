"""Decides whether the configured storage is the one that holds the hub's releases.

A mistyped prefix, a lost STORAGE_TYPE and an unmounted volume all look like new storage. Objects
that were stored there would vanish when the mistake is corrected.
"""

from __future__ import annotations

import asyncio
import heapq
import os
from itertools import islice

from cluster import Member, Node, View, using_disk_reserve
from hexhub.backup.copied_tables import awaits_takeover
from hexhub.config import Config
from hexhub.derived import table_scans
from hexhub.domain.operations import storage_locations, storage_migration
from hexhub.schema import CachedFile, Release, empty_node
from hexhub.storage import Storage
from hexhub.storage.backends import backend_of, layers_of
from hexhub.storage.ownership import ledger
from hexhub.storage.ownership.storage_ownership import AWAITS_VOTERS, DETACHED

SAMPLE_SIZE = 10
TARBALLS = "tarballs/"
S3 = "s3://"
QUERY_TIMEOUT_S = 2.0
"""An upload may be waiting for the result."""


def describe_location(config: Config) -> str:
    """The storage's directory or S3 URL. It omits the endpoint, which may differ between members."""
    if config.storage_type == "local":
        return os.fsencode(config.storage_path.absolute()).decode(errors="replace")
    return f"{S3}{config.s3_bucket}/{config.s3_bucket_path.strip('/')}".rstrip("/")


class StorageAttachment:
    """Implements `ownership.Attachment` for a node's primary storage."""

    def __init__(self, node: Node, storage: Storage, location: str, *, is_offline: bool) -> None:
        self._node = node
        self._is_offline = is_offline
        self._cluster = node.status().cluster
        self._backend = backend_of(storage)
        self._cache = layers_of(storage).bucket_cache
        self._peers = layers_of(storage).peers
        self._location = location
        self._newest: tuple[int, list[Release]] = (0, [])
        """The number of releases at the last scan, and the newest ones."""
        self._unlocated: list[Release] = []
        """A sample that no voter has supplied yet. Objects and markers stored since prove nothing."""
        self._is_detached = False
        self.is_confirmed = False

    def _recorded(self) -> str | None:
        with self._node.store.view() as view:
            return storage_locations.release_location(view, self._cluster)

    def has_moved(self) -> bool:
        """Whether another location is recorded."""
        return self._recorded() not in (None, self._location)

    async def check(self, *, is_mounted: bool, is_writer: bool) -> str | None:
        """Return why the storage is detached, or None. Raises Unavailable, OSError."""
        recorded = self._recorded()
        if self.is_confirmed or recorded == self._location:
            is_known = is_mounted
        else:
            is_known = recorded is None and is_writer
        # `restore` has listed the missing objects, and a recovery must not wait for them.
        is_restored = recorded is None and awaits_takeover(self._node)
        is_lacking: bool | None
        if is_restored or (is_known and not (self._unlocated and self._can_refill())):
            is_lacking = False
        elif self._can_refill():
            sample = self._unlocated or await self._newest_releases()
            is_lacking = await self._voters_lack(sample)
            self._unlocated = [] if is_lacking is False else sample
        else:
            is_lacking = await self._lacks_releases()
        self.is_confirmed = is_lacking is False
        if is_lacking is not None:  # a voter that stops must not end a detachment
            self._is_detached = is_lacking
        if recorded in (None, self._location):
            return f"{DETACHED} ({self._location})" if self._is_detached else None
        problem = (
            f"the storage {self._location} lacks this hub's releases, which were in {recorded}"
        )
        if is_lacking is None:
            return f"{problem}, and {AWAITS_VOTERS}"
        return problem if is_lacking else None

    def _can_refill(self) -> bool:
        """Whether this is local storage, and other voters should have the objects on their disks."""
        node, recorded = self._node, self._recorded()
        is_sole_voter = [each.name for each in node.voters()] == [node.settings.name]
        if is_sole_voter or self._location.startswith(S3):
            return False
        with node.store.view() as view:
            is_migrating = storage_migration.current(view, self._cluster) is not None
            voters = storage_locations.recorded(view, self._cluster)
        if is_migrating or storage_locations.LOCAL in voters.values():
            return True
        return not voters if recorded is None else not recorded.startswith(S3)

    async def _voters_lack(self, releases: list[Release]) -> bool | None:
        """Whether most of these releases are on no voter's disk; None if a response is missing."""
        node = self._node
        with node.store.view() as view:
            if node.replica or storage_migration.current(view, self._cluster) is not None:
                return False
            since = ledger.lost_until(view)
        sample = [each.outer_checksum for each in releases if not since or each.created_at > since]
        lost = set(await self._backend.missing(sample))
        if 2 * len(lost) <= len(sample):
            return False
        others = [each for each in node.voters() if each.name != node.settings.name]
        responses = await asyncio.gather(*(self._missing_on(each, lost) for each in others))
        lost.intersection_update(*(each for each in responses if each is not None))
        if 2 * len(lost) <= len(sample):
            return False
        return None if None in responses else True

    async def _missing_on(self, voter: Member, checksums: set[bytes]) -> set[bytes] | None:
        if self._peers is None or not voter.reachable:
            return None
        try:
            async with asyncio.timeout(QUERY_TIMEOUT_S):
                responses = await self._peers.inventory.missing_on([voter.name], checksums)
        except TimeoutError:
            return None
        return responses.get(voter.name)

    async def _lacks_releases(self) -> bool:
        sample = await self._sample()
        # The cache may be a local storage that was never migrated, from which the scrub uploads.
        # The cache of another bucket is no evidence for this one.
        if self._cache and not (self.has_moved() and (self._recorded() or "").startswith(S3)):
            sample = [each for each in sample if not self._cache.is_cached(each)]
        return 2 * len(await self._backend.missing(sample)) > len(sample)

    async def _sample(self) -> list[bytes]:
        """After a move, select the newest releases: a former location has the older ones."""
        with self._node.store.view() as view:
            if self._is_offline and not empty_node.has_releases(view):  # it cannot fetch them again
                rows = islice(view.scan(CachedFile, after=(TARBALLS,)), SAMPLE_SIZE)
                return [each.checksum for each in rows if each.path.startswith(TARBALLS)]
        if self.has_moved():
            return [each.outer_checksum for each in await self._newest_releases()]
        with self._node.store.view() as view:
            return [each.outer_checksum for each in islice(view.scan(Release), SAMPLE_SIZE)]

    async def _newest_releases(self) -> list[Release]:
        with self._node.store.view() as view:
            count = view.count(Release)
        if count != self._newest[0]:
            self._newest = count, await table_scans.read_in_thread(self._node.store, _find_newest)
        return self._newest[1]

    async def record_if_verified(self) -> None:
        """On the leader, record a new location that holds the releases. Raises ClusterError."""
        recorded = self._recorded()
        if not self._node.leading or recorded == self._location:
            return
        if recorded and not recorded.startswith(S3) and self._can_refill():
            return  # each member has its own directory
        if (recorded or await self._sample()) and not await self._lacks_releases():
            await self._record_location()

    async def record(self) -> None:
        """Record this location, whatever it holds. Raises ClusterError."""
        # The location alone clears no other member: each has its own directory and markers.
        sample = (self._unlocated or await self._newest_releases()) if self._peers else []
        if sample and await self._voters_lack(sample) is not False:
            newest = max(each.created_at for each in (*sample, *await self._newest_releases()))
            with using_disk_reserve():
                await self._node.store.transact(ledger.record_loss, newest)
        await self._record_location()

    async def _record_location(self) -> None:
        with using_disk_reserve():
            await self._node.store.transact(
                storage_locations.record_release_location, self._cluster, self._location
            )


def _find_newest(view: View) -> list[Release]:
    return heapq.nlargest(SAMPLE_SIZE, view.scan(Release), key=lambda each: each.created_at)
