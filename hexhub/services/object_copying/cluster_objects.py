"""Copies referenced objects to a set of voters. Only clusters with local storage need this."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

import msgspec

from cluster import Change, Member, Record, Store
from hexhub.clock import Clock
from hexhub.derived import table_scans
from hexhub.domain.core import objects
from hexhub.errors import Unavailable
from hexhub.formats.text.plurals import pluralize
from hexhub.schema import CachedFile, SourceFile
from hexhub.storage.peers.inventory import Inventory, scarce

POLL_MIN_S = 0.2
POLL_MAX_S = 5.0


class LostObject(msgspec.Struct, frozen=True):
    """A referenced object that no reachable member stores."""

    mirror: bool
    """Whether it is a cached upstream file, which can usually be downloaded again."""
    used_by: str
    object: str


class References:
    """Lists the required objects, and then those that were referenced since. Close it after use."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._changed: set[tuple[type[Record], tuple[str, ...]]] = set()
        self._scan_all = True
        self.close = store.subscribe(self._record_change)

    def _record_change(self, change: Change) -> None:
        if change.keys is None:
            self._scan_all = True
        else:
            self._changed.update(key for key in change.keys if key[0] in objects.REFERENCING_TABLES)

    async def take(self) -> set[bytes]:
        """Return the objects of all rows that were applied here since the previous call."""
        found: set[bytes] = set()
        self._store.notify_subscribers()
        while self._scan_all:
            self._scan_all = False
            for table in objects.REFERENCING_TABLES:
                async for rows in table_scans.rows(self._store, table, pause_s=0):
                    found.update(each for row in rows for each in objects.required_checksums(row))
        # This also finds a reference that moved from an unread table to one that was read.
        self._store.notify_subscribers()
        changed, self._changed = self._changed, set()
        return found | await table_scans.read_in_thread(
            self._store,
            lambda view: {
                each
                for kind, key in changed
                for each in objects.required_checksums(view.get(kind, *key))
            },
        )


async def list_fill(store: Store) -> set[bytes]:
    """Return the objects of the complete mirror's own files, which `References` omits."""
    return await table_scans.read_in_thread(
        store, lambda view: {row.checksum for row in view.scan(CachedFile) if row.is_fill}
    )


async def describe_lost(store: Store, checksums: set[bytes]) -> list[LostObject]:
    """Name the rows that still reference these objects, hosted releases first."""
    found: list[LostObject] = []
    for table in objects.REFERENCING_TABLES if checksums else ():
        async for rows in table_scans.rows(store, table, pause_s=0):
            found += (
                LostObject(
                    table in (CachedFile, SourceFile), objects.describe(row, each), each.hex()
                )
                for row in rows
                for each in objects.required_checksums(row)
                if each in checksums
            )
    return found


@dataclass(kw_only=True)
class ObjectCopy:
    """Ensures that `copies` of the `targets` store each object.

    The targets fetch objects themselves: from voters directly, and from read replicas by listing
    them as wanted. An interrupted copy therefore continues, and a later one resumes it.
    """

    clock: Clock
    inventory: Inventory
    members: Callable[[], Sequence[Member]]
    targets: Sequence[str]
    copies: int
    requests_copies: bool = True
    """Otherwise, this only waits for the targets' background copies."""
    sources: set[str] = field(default_factory=set)
    """The members that have responded. If one fails during the copy, its objects are not `lost`."""
    lost: set[bytes] = field(default_factory=set)
    pending: set[bytes] = field(default_factory=set)
    missing: dict[str, int] = field(default_factory=dict)
    """The number of pending objects that each responding target lacks."""

    async def run(
        self,
        checksums: set[bytes],
        wait_s: float = float("inf"),
        check: Callable[[], None] = lambda: None,
    ) -> bool:
        """Copy objects until none is `pending`. Return whether that needed no copying.

        Stops early `wait_s` after the first comparison. Calls `check` regularly. Raises Unavailable
        if a required member does not respond, or the copy stalls.
        """
        self.pending = checksums
        await self._compare(fetch=False)
        if not self.pending:
            return True
        progress_at = responded_at = self.clock.monotonic()
        deadline = progress_at + wait_s
        while True:
            check()
            before, started = len(self.pending), self.clock.monotonic()
            silent = await self._compare(fetch=self.requests_copies)
            now = self.clock.monotonic()
            if len(self.pending) < before:
                progress_at = now
            if not silent:
                responded_at = now
            if not self.pending or (now >= deadline and not silent):
                return False
            if now - responded_at > self.clock.timings.copy_no_response_s:
                raise Unavailable(f"cannot list the objects on {', '.join(sorted(silent))}")
            if now - progress_at > self.clock.timings.copy_stall_s:
                names = ", ".join(name for name, count in self.missing.items() if count)
                raise Unavailable(
                    f"{pluralize(before, 'object')} could not be copied to {names} (check the disk space and "
                    "logs there)"
                )
            # Large comparisons compete with the copy for the disks.
            await asyncio.sleep(min(max(POLL_MIN_S, 3 * (now - started)), POLL_MAX_S))

    async def find_lost(self, checksums: set[bytes], without: str | None) -> None:
        """Add the objects to `lost` that no responding member except `without` stores."""
        names = {*self.targets, *self._reachable()} - {without or ""}
        missing = await self.inventory.missing_on(sorted(names), checksums, cached=True)
        self.lost |= await asyncio.to_thread(checksums.intersection, *missing.values())

    async def _compare(self, *, fetch: bool) -> set[str]:
        """Update `pending` and `lost`. Return the members whose response is needed to continue."""
        if not self.pending:
            return set()
        expected = self.sources | self._reachable()
        targets = [name for name in self.targets if name in expected]
        missing = await self.inventory.missing_on(targets, self.pending, fetch=fetch)
        self.sources |= missing.keys()
        if len(missing) < self.copies:
            return set(self.targets) - missing.keys()
        self.pending = await asyncio.to_thread(scarce, list(missing.values()), self.copies)
        silent: set[str] = set()
        if absent := await asyncio.to_thread(self.pending.intersection, *missing.values()):
            others = sorted(expected - set(self.targets))
            elsewhere = await self.inventory.missing_on(others, absent, cached=True)
            self.sources |= elsewhere.keys()
            absent = await asyncio.to_thread(absent.intersection, *elsewhere.values())
            silent = expected - missing.keys() - elsewhere.keys() if absent else set()
            if not silent:
                self.lost |= absent
                self.pending -= absent
        self.missing = await asyncio.to_thread(_count, self.pending, missing.items())
        return silent

    def _reachable(self) -> set[str]:
        return {member.name for member in self.members() if member.reachable}


def _count(pending: set[bytes], missing: Iterable[tuple[str, set[bytes]]]) -> dict[str, int]:
    return {name: len(pending & checksums) for name, checksums in missing}
