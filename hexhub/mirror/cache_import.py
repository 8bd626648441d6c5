"""Imports files that another hub exported. The result does not depend on the order of imports.

Of two copies of a file, the one that the upstream confirmed later wins. The other still proves
which releases and advisories once existed, and newer signed lists prove which releases were removed.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING

import msgspec

from hexhub.errors import BadUpstreamResponse, HubError, NotFound
from hexhub.formats import registry as wire, resource_path
from hexhub.mirror import verification
from hexhub.mirror.file_cache import CachePolicy
from hexhub.mirror.prefetch import FileResult
from hexhub.mirror.release_status import State
from hexhub.mirror.retained_flags import RETAINED_FOR, RowFlags
from hexhub.mirror.signed_lists import SignedLists
from hexhub.mirror.upstream import Fetched
from hexhub.mirror.upstream_removals import versions_of
from hexhub.schema import CachedFile

if TYPE_CHECKING:
    from hexhub.mirror.mirror import Mirror

LISTS = ("names", "versions")
PACKAGES = "packages/"
REMOVED = "the upstream removed it"


class CacheImport:
    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror
        self._removals = mirror.verified.removals
        self._lock = asyncio.Lock()

    async def add_file(self, path: str, fetched: Fetched, at: datetime) -> FileResult:
        """Verify and cache a file that the upstream last confirmed `at`, unless it is outdated.

        Raises NotFound, BadUpstreamResponse.
        """
        kind = await self._mirror.cache_policy(path)
        async with self._lock:
            if path.startswith(PACKAGES):
                return await self._add_package(path, kind, fetched, at)
            if path.startswith(("tarballs/", "docs/")):
                return await self._add_archive(path, kind, fetched, at)
            before = self._lists_validated_at()
            result = await self._store_if_newer(path, kind, fetched, at)
            # An export has `versions` last, so repeating an import completes an interrupted run.
            if path == "versions" or self._lists_validated_at() != before:
                await self._apply_lists()
            return result

    async def add_removal(self, name: str, version: str, at: datetime) -> bool:
        """Record a removal that the exporting hub confirmed, unless the release is listed since."""
        async with self._lock:
            known = await self._mirror.releases.cached(name, version)
            if known.state is State.PRESENT and known.as_of is not None and known.as_of >= at:
                return False
            await self._removals.record([self._removals.new_record(name, version, at)])
            return True

    async def _store_if_newer(
        self, path: str, kind: CachePolicy, fetched: Fetched, at: datetime
    ) -> FileResult:
        mirror = self._mirror
        old, expires = mirror.copies.get(path), kind.fresh is not None
        if old is not None and expires and self._is_superseded(old, fetched, at):
            when = self._removals.validated_at(old).isoformat(timespec="seconds")
            return FileResult(path, "superseded", f"this hub has a newer copy, validated {when}")
        row, stored = await mirror.mirrored.import_file(path, kind, fetched, at)
        if not stored and (path in LISTS or path.startswith(PACKAGES)):
            await mirror.verified.payload(row)  # the upstream's key may have been rotated
        if expires and (old is None or old != row or at > self._removals.validated_at(row)):
            # `fetched_at` cannot order the copies: it is capped, in case this clock is behind.
            fetched_at = min(at, mirror.now())
            mirror.copies.put(msgspec.structs.replace(row, fetched_at=fetched_at, validated_at=at))
        return FileResult(path, "fetched" if stored else "had")

    def _is_superseded(self, old: CachedFile, fetched: Fetched, at: datetime) -> bool:
        ours = (self._removals.validated_at(old), old.checksum)
        return old.checksum != fetched.checksum and (at, fetched.checksum) < ours

    async def _add_package(
        self, path: str, kind: CachePolicy, fetched: Fetched, at: datetime
    ) -> FileResult:
        files, name = self._mirror.verified, path.removeprefix(PACKAGES)
        new = await files.on_thread(lambda: files.unseal_package(fetched.read(), name))
        old, lists = self._mirror.copies.get(path), await self._lists()
        before = None
        with suppress(HubError):  # the cached bytes may be lost
            before = await files.read_package(old) if old is not None else None
        if old is not None and self._is_superseded(old, fetched, at):
            if before is not None:
                ours_at = self._removals.validated_at(old)
                await self._removals.record_missing(new, at, versions_of(before), ours_at)
                await self._retain_superseded_flags(old, new, before)
            return await self._store_if_newer(path, kind, fetched, at)
        if lists is not None and not await self._record_unlisted(new, at, lists):
            await self._removals.evict_package(name, lists.as_of)
            return FileResult(path, "removed", REMOVED)

        async def verify(path: str, fetched: Fetched, old: CachedFile | None) -> RowFlags:
            if old is not None and before is not None:
                _refuse_rollback(before, self._removals.validated_at(old), new, at, lists)
                await self._removals.record_changes(old, before, new, at)
            else:
                self._removals.evict_republished(new)
            return await files.compare_flags(old, before, new, fetched.size, at)

        result = await self._store_if_newer(path, replace(kind, verify=verify), fetched, at)
        for version in self._removals.versions(name):
            if self._mirror.releases.known(name, version, new).state is State.PRESENT:
                self._removals.unmark_tarball(name, version)
        return result

    async def _retain_superseded_flags(
        self, row: CachedFile, older: wire.RegistryPackage, cached: wire.RegistryPackage
    ) -> None:
        """Retain the flags that the cached entry would have dropped if it had arrived second."""
        since = row.validated_at or row.fetched_at
        if self._removals.validated_at(row) >= since + RETAINED_FOR:
            return
        flags = await self._mirror.verified.compare_flags(row, older, cached, row.size, since)
        current = self._mirror.copies.get(row.path)
        if flags.retained is not None and current is not None and current.checksum == row.checksum:
            self._mirror.copies.put(msgspec.structs.replace(current, retained=flags.retained))

    async def _add_archive(
        self, path: str, kind: CachePolicy, fetched: Fetched, at: datetime
    ) -> FileResult:
        resource = resource_path.parse(path)
        if resource is None:
            raise NotFound
        status = await self._mirror.releases.cached(resource.name, resource.version)
        removal = self._removals.get(resource.name, resource.version)
        if status.state is not State.REMOVED or removal is None:
            return await self._store_if_newer(path, kind, fetched, at)
        if resource.kind == "docs" or removal.checksum is None:
            return FileResult(path, "removed", REMOVED)

        async def verify(path: str, fetched: Fetched, old: CachedFile | None) -> None:
            if fetched.checksum != removal.checksum:
                raise BadUpstreamResponse(f"{path}: its checksum differs from the signed registry")

        # The hub would have retained this tarball if the exports had arrived in order.
        await self._store_if_newer(path, replace(kind, verify=verify), fetched, at)
        self._removals.mark_files(removal)
        return FileResult(path, "removed", f"{REMOVED}; retained for lock files")

    def _lists_validated_at(self) -> datetime | None:
        rows = [row for path in LISTS if (row := self._mirror.copies.get(path))]
        return min(map(self._removals.validated_at, rows)) if len(rows) == len(LISTS) else None

    async def _lists(self) -> SignedLists | None:
        lists, as_of = await self._mirror.verified.cached_lists(), self._lists_validated_at()
        return replace(lists, as_of=as_of) if lists and as_of else None

    async def _record_unlisted(
        self, package: wire.RegistryPackage, at: datetime, lists: SignedLists
    ) -> bool:
        """Record the releases that newer lists lack. Return False if they lack the package."""
        if lists.as_of <= at:
            return True
        try:
            listed = lists.package(package.name)
        except BadUpstreamResponse:
            return True  # the lists disagree, so they prove nothing
        remaining = listed.versions if listed else frozenset()
        await self._removals.record_missing(package, at, remaining, lists.as_of)
        return listed is not None

    async def _apply_lists(self) -> None:
        """Apply the removals that the lists prove to every older cached package."""
        lists = await self._lists()
        if lists is None:
            return
        async for (row,) in self._mirror.copies.batches(PACKAGES, 1):
            at = self._removals.validated_at(row)
            if at < lists.as_of:
                name = row.path.removeprefix(PACKAGES)
                package = await self._mirror.releases.cached_entry(name)
                if not await self._record_unlisted(
                    package or wire.RegistryPackage(name, ""), at, lists
                ):
                    await self._removals.evict_package(name, lists.as_of)


def _refuse_rollback(
    old: wire.RegistryPackage,
    old_at: datetime,
    new: wire.RegistryPackage,
    at: datetime,
    lists: SignedLists | None,
) -> None:
    """Raise RolledBack for an apparent replay, unless the signed lists explain it.

    The lists may come from a later export, so they need not match the entry exactly.
    """
    try:
        verification.refuse_rollback(old, new, old_at)
    except verification.RolledBack:
        with suppress(HubError):
            if lists is not None and (listed := lists.package(new.name)) is not None:
                before, after = versions_of(old), versions_of(new)
                restored = after - before <= listed.versions or lists.as_of > at
                if restored and verification.explains_omissions(old, new, listed):
                    return
        raise
