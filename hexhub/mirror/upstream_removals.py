"""Detects releases removed upstream, records them, and marks their cached tarballs.

hex.pm removes releases and packages of any age, mainly malware. A missing release can also mean a
replayed old file or an object store permission error, so the signed lists must confirm each
removal. Tarballs are retained because lock files refer to them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Set
from contextlib import suppress
from datetime import datetime, timedelta
from itertools import islice
from typing import TYPE_CHECKING

import msgspec
import structlog
from cachetools import LRUCache

from cluster import ClusterError
from hexhub.domain.operations import cached_files
from hexhub.errors import HubError, NotFound
from hexhub.formats import registry as wire
from hexhub.mirror import verification
from hexhub.mirror.signed_lists import ListedPackage
from hexhub.mirror.upstream import AccessDenied
from hexhub.schema import CachedFile, UpstreamRemoval

if TYPE_CHECKING:
    from hexhub.mirror.verified_files import VerifiedFiles

LIST_MAX_AGE = timedelta(seconds=5)
"""Lists validated within this time are not fetched again."""
WRITE_WAIT_S = 1.0
"""How long a fetch waits for a removal to be replicated. A background task retries the write."""
BATCH_MAX = 200
DISPUTES_MAX = 20_000


class UpstreamRemovals:
    def __init__(self, files: VerifiedFiles, upstream: str) -> None:
        self._files = files
        self._copies = files.index
        self._mirrored = files.cache
        self._store = files.index.store
        self.upstream = upstream
        self._pending: dict[tuple[str, str], UpstreamRemoval] = {}
        """Records that are in effect on this node, but not written yet."""
        self._disputes: LRUCache[str, tuple[datetime, Set[str]]] = LRUCache(DISPUTES_MAX)
        """For packages that the upstream contradicted: the cached entry's validation time, and the
        versions that the upstream's response or its lists still have."""

    def get(self, name: str, version: str) -> UpstreamRemoval | None:
        """Return the record of a removal. `ReleaseStatuses` decides whether it still applies."""
        found = self._pending.get((name, version))
        if found is None:
            with self._store.view() as view:
                found = view.get(UpstreamRemoval, self.upstream, name, version)
        if found is None and (row := self._copies.get(_tarball(name, version))) and row.removed_at:
            return self.new_record(name, version, row.removed_at)  # marked before 0.4.0
        return found

    def versions(self, name: str) -> set[str]:
        """Return the versions of a package that have a record."""
        with self._store.view() as view:
            found = {row.version for row in view.scan(UpstreamRemoval, self.upstream, name)}
        return found | {version for package, version in self._pending if package == name}

    def validated_at(self, row: CachedFile) -> datetime:
        """Return when the upstream last confirmed a file, to this hub or to the exporting one."""
        return max(self._mirrored.checked_at(row), row.validated_at or row.fetched_at)

    def new_record(self, name: str, version: str, at: datetime) -> UpstreamRemoval:
        """Build the record of a removal whose tarball checksum is unknown."""
        return UpstreamRemoval(
            upstream=self.upstream, package=name, version=version, confirmed_at=at
        )

    def is_disputed(self, name: str, version: str) -> bool:
        """Whether the upstream stopped serving a cached release, and no list has settled why."""
        row, dispute = self._copies.get(f"packages/{name}"), self._disputes.get(name)
        if row is None or dispute is None:
            return False
        return self._mirrored.checked_at(row) <= dispute[0] and version not in dispute[1]

    async def _dispute(self, name: str, served: Set[str]) -> ListedPackage | None:
        """Note that the upstream serves only these versions, and return its list entries."""
        row = self._copies.get(f"packages/{name}")
        if row is None:
            return await self._listed(name)
        checked_at = self._mirrored.checked_at(row)
        self._disputes[name] = (checked_at, served)
        listed = await self._listed(name)
        self._disputes[name] = (checked_at, served | _versions(listed))
        return listed

    async def confirm(self, package: wire.RegistryPackage) -> bool:
        """Whether the signed lists contain exactly the releases of this registry entry."""
        try:
            served = versions_of(package)
            return _versions(await self._dispute(package.name, served)) == served
        except HubError:
            return False

    async def refuse_replay(
        self, old: wire.RegistryPackage, new: wire.RegistryPackage, checked_at: datetime
    ) -> None:
        """Raise RolledBack if `new` may be older than `old`, unless the signed lists support it."""
        try:
            verification.refuse_rollback(old, new, checked_at)
        except verification.RolledBack:
            if not await self._confirm_change(old, new):
                raise
            return
        # An entry has no date, so an older one can look like an unretirement or a new release.
        restored = {
            version
            for version in versions_of(new) - versions_of(old)
            if self.get(new.name, version)
        }
        if not restored and not verification.drops_flags(old, new):
            return
        try:
            listed = await self._listed(new.name)
        except NotFound:
            return  # the upstream has never served lists
        except HubError:
            listed = None
        if listed is None or not _is_current(new, listed):
            raise verification.RolledBack(
                f"{new.name} was rolled back: it reverses a retirement, advisory or removal, "
                "and the upstream's lists do not confirm that"
            )

    async def _confirm_change(self, old: wire.RegistryPackage, new: wire.RegistryPackage) -> bool:
        try:
            listed = await self._dispute(new.name, versions_of(new))
        except HubError:
            return False
        return _is_current(new, listed) and verification.explains_omissions(old, new, listed)

    async def record_changes(
        self,
        row: CachedFile,
        old: wire.RegistryPackage,
        new: wire.RegistryPackage,
        at: datetime | None = None,
    ) -> None:
        """Apply the replacement of `row`, which holds `old`, by `new` as validated at `at`.

        Records removed releases, unmarks restored ones and evicts republished tarballs.
        """
        self.evict_republished(new)
        before = {release.version: release.outer_checksum for release in old.releases}
        for release in new.releases:
            if before.get(release.version) != release.outer_checksum:
                self.unmark_tarball(new.name, release.version)
        await self.record_missing(
            old, self.validated_at(row), versions_of(new), at or self._mirrored.now()
        )

    def evict_republished(self, package: wire.RegistryPackage) -> dict[str, CachedFile]:
        """Evict the tarballs that a new registry entry contradicts. Return the rest by version."""
        cached = self._copies.tarballs(package.name)
        for release in package.releases:
            row = cached.get(release.version)
            if row is not None and row.checksum != release.outer_checksum:
                self._mirrored.evict(cached.pop(release.version).path)
        return cached

    async def compare_tarballs(self, new: wire.RegistryPackage) -> None:
        """Like `record_changes`, if the previous registry entry was evicted or is unreadable.

        Each cached tarball was verified against a signed entry, which proves that it was listed.
        """
        cached, listed = self.evict_republished(new), versions_of(new)
        for version in listed & cached.keys():
            self.unmark_tarball(new.name, version)
        missing = [
            msgspec.structs.replace(
                self.new_record(new.name, version, self._mirrored.now()),
                checksum=row.checksum,
                listed_at=row.fetched_at,
            )
            for version, row in cached.items()
            if version not in listed and row.removed_at is None
        ]
        if missing and await self.confirm(new):
            await self.record(missing)

    async def record_missing(
        self, package: wire.RegistryPackage, listed_at: datetime, remaining: Set[str], at: datetime
    ) -> None:
        """Record the releases of a signed entry that were not among the `remaining` ones `at`."""
        await self.record(
            msgspec.structs.replace(
                self.new_record(package.name, release.version, at),
                checksum=release.outer_checksum,
                listed_at=listed_at,
            )
            for release in package.releases
            if release.version not in remaining
        )

    async def record(self, records: Iterable[UpstreamRemoval]) -> None:
        """Put removals into effect on this node, and wait briefly for the other nodes."""
        changed = False
        for record in records:
            key = (record.package, record.version)
            known = self.get(*key)
            merged = cached_files.merge_removals(known, record)
            cached = self.mark_files(merged)
            if known is None:
                structlog.get_logger().warning(
                    "release removed upstream", package=key[0], version=key[1], kept=cached
                )
            if merged != known:
                self._pending[key], changed = merged, True
        if changed:
            with suppress(ClusterError, TimeoutError):
                async with asyncio.timeout(WRITE_WAIT_S):
                    await self.flush()

    async def flush(self) -> None:
        """Write the pending records. Raises ClusterError."""
        while batch := dict(islice(self._pending.items(), BATCH_MAX)):
            await self._store.transact(cached_files.record_removals, list(batch.values()))
            for key, record in batch.items():
                if self._pending.get(key) is record:
                    del self._pending[key]

    def mark_files(self, record: UpstreamRemoval) -> bool:
        """Mark a removed release's tarball and evict its docs. Return whether it has a tarball."""
        docs = f"docs/{record.package}-{record.version}.tar.gz"
        if self._copies.get(docs) is not None:
            self._mirrored.evict(docs)
        row = self._copies.get(_tarball(record.package, record.version))
        if row is None:
            return False
        if record.checksum not in (None, row.checksum):
            self._mirrored.evict(row.path)  # republished before its removal
            return False
        if row.removed_at is None:
            self._copies.put(msgspec.structs.replace(row, removed_at=record.confirmed_at))
        return True

    def unmark_tarball(self, name: str, version: str) -> None:
        """Clear the mark of a release that is listed again."""
        row = self._copies.get(_tarball(name, version))
        if row is not None and row.removed_at is not None:
            self._copies.put(msgspec.structs.replace(row, removed_at=None))

    async def evict_if_removed(self, row: CachedFile, error: NotFound) -> bool:
        """Whether the signed lists confirm an upstream 404 for a package or API response.

        If so, evict the file. If the whole package was removed, evict its registry entry too.
        """
        name, _, rest = row.path.removeprefix("api/").removeprefix("packages/").partition("/")
        try:
            # A web filter sends 403 for everything, which is an outage and disputes nothing.
            disputes = row.path.startswith("packages/") and not isinstance(error, AccessDenied)
            listed = await (self._dispute(name, frozenset()) if disputes else self._listed(name))
        except HubError:
            return False
        kind, _, about = rest.partition("/")
        versions = _versions(listed)
        if versions and (kind != "releases" or about.partition("/")[0] in versions):
            return False
        if not versions:
            await self.evict_package(name, self._mirrored.now())
        self._mirrored.evict(row.path)
        return True

    async def evict_package(self, name: str, at: datetime) -> None:
        """Record that all cached releases of a package were removed, and evict its entry."""
        row = self._copies.get(f"packages/{name}")
        if row is None:
            return
        try:
            package = await self._files.read_package(row)
        except HubError:
            structlog.get_logger().warning("package removed upstream", package=name)
        else:
            await self.record_missing(package, self.validated_at(row), frozenset(), at)
        self._mirrored.evict(row.path)

    async def _listed(self, name: str) -> ListedPackage | None:
        """Return a package's entries in the current upstream lists; None if it is unlisted.

        Raises HubError if the lists are unavailable or disagree, which means that one is stale.
        """
        return (await self._files.lists(LIST_MAX_AGE)).package(name)


def _is_current(package: wire.RegistryPackage, listed: ListedPackage | None) -> bool:
    """Whether each release of an entry is listed, and has the flags that the lists show."""
    return versions_of(package) <= _versions(listed) and not any(
        verification.lacks_listed_flag(each, listed) for each in package.releases
    )


def _versions(listed: ListedPackage | None) -> Set[str]:
    return listed.versions if listed else frozenset()


def versions_of(package: wire.RegistryPackage) -> set[str]:
    """Return the versions in a registry entry."""
    return {release.version for release in package.releases}


def _tarball(name: str, version: str) -> str:
    return f"tarballs/{name}-{version}.tar"
