"""Defines the cache policy and verification of each upstream file type, and reads cached files.

Registry files are verified by signature, and tarballs by the checksum in a signed file.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, TypeVar

import msgspec
import structlog
from cachetools import LRUCache

from hexhub import allocator
from hexhub.derived.single_flight import SingleFlight
from hexhub.errors import BadUpstreamResponse, HubError, Unreachable
from hexhub.formats import registry as wire
from hexhub.formats.docs_archive import ARCHIVE_SIZE_MAX
from hexhub.formats.tarball import TARBALL_SIZE_MAX
from hexhub.mirror import retained_flags, verification
from hexhub.mirror.cache_index import CacheIndex
from hexhub.mirror.file_cache import CachePolicy, CacheResult, FileCache
from hexhub.mirror.list_entries import ListEntries
from hexhub.mirror.retained_flags import RowFlags
from hexhub.mirror.signed_lists import SignedLists
from hexhub.mirror.upstream import SMALL, Fetched
from hexhub.mirror.upstream_removals import UpstreamRemovals
from hexhub.schema import CachedFile, RetainedFlags
from hexhub.storage import open_referenced

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

    from hexhub.storage import Storage
    from hexhub.storage.memory import SmallBlobs

T = TypeVar("T")

DOCUMENT_SIZE_MAX = 8 * 1024 * 1024
OFF_LOOP_SIZE = 16 * 1024
"""Bodies above this many bytes are inflated and read on a thread."""
DECODED_MAX = 2000
"""Size of the cache of decoded packages."""
FLAGGED_MAX = 100
"""Size of the cache of packages with retained flags."""
REFETCH_INTERVAL = timedelta(seconds=5)
"""Minimum interval between refetches of an entry or list that does not match a requested file."""


class VerifiedFiles:
    def __init__(
        self,
        copies: CacheIndex,
        mirrored: FileCache,
        storage: Storage,
        small: SmallBlobs,
        public_key: RSAPublicKey,
    ) -> None:
        self.index = copies
        self.cache = mirrored
        self._storage = storage
        self._small = small
        self.public_key = public_key
        self._repository = mirrored.upstream_name
        self._executor = ThreadPoolExecutor(1, "mirror")
        self._decoded: LRUCache[bytes, wire.RegistryPackage] = LRUCache(DECODED_MAX)
        self._downloaded: LRUCache[str, bytes] = LRUCache(DECODED_MAX)
        """The checksum of each package's latest verified download."""
        self._flagged = LRUCache[tuple[bytes, RetainedFlags], wire.RegistryPackage](FLAGGED_MAX)
        self._lists: dict[str, tuple[bytes, ListEntries]] = {}
        self._reading = SingleFlight[bytes]()
        self._decoding = SingleFlight[wire.RegistryPackage]()
        self._splitting = SingleFlight[ListEntries]()
        self.removals = UpstreamRemovals(self, mirrored.upstream_name)
        self.package = CachePolicy(
            site="repo",
            size_max=verification.RESOURCE_SIZE_MAX,
            verify=self._verify_package,
            removed=self.removals.evict_if_removed,
            early=True,
        )
        self.listing = CachePolicy(
            site="repo",
            size_max=verification.RESOURCE_SIZE_MAX,
            verify=self._verify_list,
            is_list=True,
        )
        self.tarball = CachePolicy(
            site="repo",
            size_max=TARBALL_SIZE_MAX,
            verify=self._verify_tarball,
            fresh=None,
            early=True,
        )
        self.docs = CachePolicy(
            site="repo",
            size_max=ARCHIVE_SIZE_MAX,
            verify=self._verify_docs,
            fresh=timedelta(days=1),
            stale=timedelta(days=1),
            absent=timedelta(minutes=5),
        )
        self.document = CachePolicy(
            site="api",
            size_max=DOCUMENT_SIZE_MAX,
            verify=self._verify_document,
            accept="application/json",
            removed=self.removals.evict_if_removed,
        )

    def unseal_package(self, body: bytes, name: str) -> wire.RegistryPackage:
        """Verify and decode a package registry file. Raises BadUpstreamResponse."""
        payload = verification.verify_signature(body, self.public_key)
        return verification.verify_package(payload, name, self._repository)

    async def _verify_package(
        self, path: str, fetched: Fetched, old: CachedFile | None
    ) -> RowFlags:
        """Reject a rollback, record removals, evict republished tarballs, and retain flags."""
        name = path.removeprefix("packages/")
        new = await self._if_large(lambda: self.unseal_package(fetched.read(), name), fetched.size)
        before = None
        with suppress(HubError):  # the cached bytes may be lost
            before = await self.read_package(old) if old is not None else None
        if old is None or before is None:
            await self.removals.compare_tarballs(new)
        else:
            await self.removals.refuse_replay(before, new, self.cache.checked_at(old))
            await self.removals.record_changes(old, before, new)
        self._remember(fetched.checksum, new)
        self._downloaded[name] = fetched.checksum
        return await self.compare_flags(old, before, new, fetched.size, self.cache.now())

    async def compare_flags(
        self,
        old: CachedFile | None,
        before: wire.RegistryPackage | None,
        new: wire.RegistryPackage,
        size: int,
        at: datetime,
    ) -> RowFlags:
        """Return the flags of the row for `new`, which the upstream first served `at`.

        `before` is an earlier entry as the upstream signed it, or None if `old` is unreadable.
        """
        retained, listed = (old.retained, old.flags) if old else (None, None)

        def compare() -> RowFlags:
            known = before or (retained_flags.decode(listed) if listed else None)
            dropped = retained_flags.update(retained, known, new, at)
            return RowFlags(retained_flags.extract(new), dropped)

        flags = await self._if_large(compare, size)
        if flags.retained is not None and flags.retained != retained:
            structlog.get_logger().warning(
                "upstream dropped an advisory or security retirement; retaining it",
                package=new.name,
                until=flags.retained.until.isoformat(timespec="seconds"),
            )
        return flags

    async def _verify_list(self, path: str, fetched: Fetched, old: CachedFile | None) -> None:
        before = listed = None
        if old is not None:
            try:
                before = await self.read_list(old)
                names = self.index.get("names") if path == "versions" else None
                listed = await self.read_list(names) if names is not None else None
            except HubError:
                pass  # the cached bytes are lost, so there is nothing to compare with

        def check() -> ListEntries:
            new = self._split(verification.verify_signature(fetched.read(), self.public_key))
            if before is not None:
                changed = new.changed_since(before)
                # Packages that `names` no longer lists are confirmed removals.
                compared = (name for name in changed if listed is None or name in listed)
                verification.refuse_list_rollback(
                    {name: before[name] for name in compared if name in before},
                    {name: new[name] for name in changed if name in new},
                    dated=path == "names",
                )
            return new

        self._lists[path] = (fetched.checksum, await self.on_thread(check))
        if fetched.size > SMALL:
            await self.on_thread(allocator.release_free_memory)  # several megabytes of buffers

    async def _verify_tarball(self, path: str, fetched: Fetched, old: CachedFile | None) -> None:
        name, _, rest = path.removeprefix("tarballs/").partition("-")
        row = self.index.get(f"packages/{name}")
        package = await self.read_package(row) if row is not None else None
        # While storage fails, clients receive entries that are not in the index.
        downloaded = self._decoded.get(self._downloaded.get(name, b""))
        version = rest.removesuffix(".tar")
        wanted = checksum_of(package, version) or checksum_of(downloaded, version)
        if wanted is None:
            raise BadUpstreamResponse(f"{path}: there is no signed checksum for it")
        if fetched.checksum != wanted:
            raise BadUpstreamResponse(f"{path}: its checksum differs from the signed registry")

    async def _verify_docs(self, path: str, fetched: Fetched, old: CachedFile | None) -> None:
        """Docs are unsigned, so check the format to avoid caching a captive portal's page."""

        def check() -> None:
            verification.verify_archive(fetched.read())

        await self.on_thread(check)

    async def _verify_document(self, path: str, fetched: Fetched, old: CachedFile | None) -> None:
        body = await self.on_thread(fetched.read)
        try:
            msgspec.json.decode(body, type=dict[str, object])
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
            raise BadUpstreamResponse(f"{path}: not a JSON object") from None

    async def read(self, row: CachedFile) -> bytes:
        """The bytes of a cached file. Raises Unavailable."""
        known = self._small.get(row.checksum)
        if known is not None:
            return known
        return await self._reading.run(row.checksum, lambda: self._read_stored(row))

    async def _read_stored(self, row: CachedFile) -> bytes:
        blob = await open_referenced(self._storage, row.checksum)
        return await blob.read()

    async def payload(self, row: CachedFile) -> bytes:
        """The signed payload of a cached registry file."""
        body = await self.read(row)
        return await self._if_large(
            lambda: verification.verify_signature(body, self.public_key), len(body)
        )

    async def read_package(self, row: CachedFile, *, remember: bool = True) -> wire.RegistryPackage:
        """Decode and validate a cached package registry file. Concurrent callers share the work.

        A background scan passes `remember=False`, so that it fills no memory cache.
        """
        known = self._decoded.get(row.checksum)
        if known is not None:
            return known
        return await self._decoding.run(
            (row.path, row.checksum, remember), lambda: self._decode_package(row, remember=remember)
        )

    async def read_flagged(self, row: CachedFile) -> wire.RegistryPackage:
        """Like `read_package`, with the row's retained flags. Checks and pages must use this."""
        package, retained = await self.read_package(row), row.retained
        if retained is None:
            return package
        if self.removals.validated_at(row) >= retained.until:
            # Other members do not know of this validation, and may have cached responses.
            if self.index.get(row.path) == row:
                self.index.put(msgspec.structs.replace(row, retained=None))
            return package
        key = (row.checksum, retained)
        flagged = self._flagged.get(key)
        if flagged is None:
            flagged = self._flagged[key] = await self._if_large(
                lambda: retained_flags.apply(package, retained), row.size
            )
        return flagged

    async def _decode_package(self, row: CachedFile, *, remember: bool) -> wire.RegistryPackage:
        body, name = await self.read(row), row.path.removeprefix("packages/")
        payload = await self._if_large(
            lambda: verification.verify_signature(body, self.public_key), len(body)
        )
        package = await self._if_large(
            lambda: verification.verify_package(payload, name, self._repository), len(payload)
        )
        if remember:
            self._remember(row.checksum, package)
            if len(body) <= SMALL and hashlib.sha256(body).digest() == row.checksum:
                self._small.put(row.checksum, body)  # the response needs it next
        return package

    def _remember(self, checksum: bytes, package: wire.RegistryPackage) -> None:
        self._decoded[checksum] = package

    async def lists(self, max_age: timedelta) -> SignedLists:
        """Return both lists, revalidated unless that happened within `max_age`.

        This waits even for a slow upstream, and is not a use, which would keep polling active.
        Raises NotFound, Unreachable, BadUpstreamResponse, Unavailable.
        """
        # `names` comes first, because it confirms the removals in `versions`.
        names, names_at = await self._revalidate_list("names", max_age)
        versions, versions_at = await self._revalidate_list("versions", max_age)
        return SignedLists(names, versions, min(names_at, versions_at))

    async def _revalidate_list(self, path: str, max_age: timedelta) -> tuple[ListEntries, datetime]:
        copy, entries = await self.cache.read(
            lambda: self.cache.refresh(path, self.listing, max_age),
            lambda copy: self.read_list(copy.row),
        )
        if copy.state == "stale":
            raise Unreachable(f"{path} could not be revalidated")
        return entries, self.cache.now() - self.cache.age(copy.row)

    async def cached_lists(self) -> SignedLists | None:
        """Return both lists without an upstream request; None if one is not cached or readable."""
        names, versions = self.index.get("names"), self.index.get("versions")
        if names is None or versions is None:
            return None
        as_of = min(self.cache.checked_at(names), self.cache.checked_at(versions))
        try:
            return SignedLists(await self.read_list(names), await self.read_list(versions), as_of)
        except HubError:
            return None

    async def entries(
        self, path: str, newer_than: datetime | None = None, *, patient: bool = True
    ) -> tuple[CacheResult, ListEntries]:
        """Return `names` or `versions` and its encoded entries by package."""
        return await self.cache.read(
            lambda: self.cache.get(path, self.listing, newer_than=newer_than, patient=patient),
            lambda copy: self.read_list(copy.row),
        )

    async def read_list(self, row: CachedFile) -> ListEntries:
        """Return the encoded entries of a cached `names` or `versions`, by package."""
        known = self._lists.get(row.path)
        if known is not None and known[0] == row.checksum:
            return known[1]
        return await self._splitting.run((row.path, row.checksum), lambda: self._split_list(row))

    async def _split_list(self, row: CachedFile) -> ListEntries:
        payload = await self.payload(row)
        entries = await self._if_large(lambda: self._split(payload), len(payload))
        self._lists[row.path] = (row.checksum, entries)
        return entries

    def _split(self, payload: bytes) -> ListEntries:
        try:
            entries = ListEntries(payload)
        except HubError as error:
            raise BadUpstreamResponse(str(error)) from None
        verification.verify_repository(entries.repository, self._repository)
        return entries

    async def on_thread(self, work: Callable[[], T]) -> T:
        """Run blocking work on the mirror's thread."""
        return await asyncio.get_running_loop().run_in_executor(self._executor, work)

    async def _if_large(self, work: Callable[[], T], size: int) -> T:
        return await self.on_thread(work) if size > OFF_LOOP_SIZE else work()

    def close(self) -> None:
        """Shut down the executor after its pending work finishes."""
        self._executor.shutdown(wait=True)


def checksum_of(package: wire.RegistryPackage | None, version: str) -> bytes | None:
    """Return a version's tarball checksum from its registry entry, or None."""
    releases = package.releases if package else ()
    return next((r.outer_checksum for r in releases if r.version == version), None)
