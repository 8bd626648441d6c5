"""Reads and decodes an upstream's cached files, and verifies its two lists."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Callable, Mapping, Set
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, TypeVar

import msgspec
from cachetools import LRUCache

from hexhub.domain.rules.known_package import ListEvidence
from hexhub.errors import BadUpstreamResponse, HubError, SignatureFailure, Unreachable
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import CachePolicy, CacheResult, Verified
from hexhub.mirror.client.hub_detection import HubDetection
from hexhub.mirror.client.response_body import SMALL, Fetched
from hexhub.mirror.signatures import verification
from hexhub.mirror.signatures.list_entries import ListEntries
from hexhub.mirror.signatures.signed_lists import SignedLists, omitted_versions, versions_entry
from hexhub.mirror.signatures.trust import OFF_LOOP_SIZE
from hexhub.mirror.signatures.verification import RolledBack
from hexhub.runtime import allocator
from hexhub.runtime.single_flight import SingleFlight
from hexhub.schema import CachedFile, FileAdmission

if TYPE_CHECKING:
    from hexhub.storage import Storage
    from hexhub.storage.caches.memory import SmallBlobs

T = TypeVar("T")

DECODED_MAX = 2000
"""Size of the cache of decoded packages."""
UNREADABLE_FOR = timedelta(seconds=30)
EARLIER_KEY = FileAdmission(key="unknown")


class SignedFiles:
    def __init__(
        self,
        index: CacheIndex,
        cache: FileCache,
        storage: Storage,
        small: SmallBlobs,
        detection: HubDetection,
    ) -> None:
        self._detection = detection
        self._index = index
        self._cache = cache
        self._storage = storage
        self._small = small
        self.trust = cache.trust
        self._repository = cache.upstream_name
        self._executor = ThreadPoolExecutor(1, "mirror")
        self._decoded: LRUCache[bytes, wire.RegistryPackage] = LRUCache(DECODED_MAX)
        self._lists: dict[str, tuple[bytes, ListEntries]] = {}
        self._listed: LRUCache[tuple[bytes, str], tuple[wire.VersionsEntry, bool]] = LRUCache(
            DECODED_MAX
        )
        self._unreadable_until: dict[bytes, datetime] = {}
        self._reading = SingleFlight[bytes]()
        self._decoding = SingleFlight[wire.RegistryPackage]()
        self._splitting = SingleFlight[ListEntries]()
        self.on_omitted: Callable[[Mapping[str, Set[str]]], None] = lambda omitted: None
        """Receives the versions that a downloaded `versions` no longer has, by package."""
        self.listing = CachePolicy(
            site="repo",
            size_max=verification.RESOURCE_SIZE_MAX,
            verify=self._verify_fetched_list,
            is_list=True,
            is_signed=True,
        )

    async def decode_fetched(self, fetched: Fetched, name: str) -> wire.RegistryPackage:
        """Decode an admitted registry entry, and check its names. Raises BadUpstreamResponse."""
        payload = fetched.signed.payload
        return await self._if_large(
            lambda: verification.verify_package(payload, name, self._repository), fetched.size
        )

    async def _verify_fetched_list(
        self, path: str, fetched: Fetched, old: CachedFile | None
    ) -> Verified:
        verified, omitted = await self.verify_list(path, fetched, old)
        if omitted:
            self.on_omitted(omitted)
        return verified

    async def verify_list(
        self, path: str, fetched: Fetched, old: CachedFile | None
    ) -> tuple[Verified, dict[str, set[str]]]:
        """Verify a list. Also return the versions that it no longer has, by package."""
        payload = fetched.signed.payload
        is_evidence = old is not None and self.trust.is_rollback_evidence(old, fetched.signed)
        before = listed = None
        if old is not None:
            try:
                before = await self.read_list(old)
                names = self._index.get("names") if path == "versions" else None
                listed = await self.read_list(names) if names is not None else None
            except HubError:
                pass  # the cached bytes are lost, so there is nothing to compare with

        def check() -> tuple[ListEntries, dict[str, set[str]], RolledBack | None]:
            new = self._split(payload)
            if before is None:
                return new, {}, None
            changed = new.changed_since(before)
            omitted = omitted_versions(before, new, changed) if path == "versions" else {}
            # Only omissions reveal a rollback of `versions`.
            if not is_evidence or (path == "versions" and new.is_partial):
                return new, omitted, None
            # Packages that `names` no longer lists are confirmed removals.
            compared = (n for n in changed if listed is None or not listed.proves_absent(n))
            try:
                verification.refuse_list_rollback(
                    {name: before[name] for name in compared if name in before},
                    {name: new[name] for name in changed if name in new},
                    dated=path == "names",
                    is_hub=self._detection.is_hub,
                )
            except RolledBack as error:
                return new, omitted, error
            return new, omitted, None

        entries, omitted, rollback = await self.on_thread(check)
        if rollback is not None:
            with self._cache.rejections.accepting_lasting_rollback(path):
                raise rollback
        self._lists[path] = (fetched.checksum, entries)
        if fetched.size > SMALL:
            await self.on_thread(allocator.release_free_memory)  # several megabytes of buffers
        return Verified(), omitted

    async def read(self, row: CachedFile) -> bytes:
        """The bytes of a cached file. Raises Unavailable."""
        known = self._small.get(row.checksum)
        if known is not None:
            return known
        return await self._reading.run(row.checksum, lambda: self._read_stored(row))

    async def _read_stored(self, row: CachedFile) -> bytes:
        blob = await self._small.open(self._storage, row.checksum)
        return await blob.read()

    async def payload(self, row: CachedFile) -> bytes:
        """The signed payload of a cached registry file."""
        body = await self.read(row)
        return await self._if_large(lambda: self.trust.read(row, body), len(body))

    async def read_package(self, row: CachedFile, *, remember: bool = True) -> wire.RegistryPackage:
        """Decode and validate a cached package registry file. Concurrent callers share the work.

        A background scan passes `remember=False`, so that it fills no memory cache.
        """
        self.trust.require(row)
        known = self._decoded.get(row.checksum)
        if known is not None:
            return known
        return await self._decoding.run(
            (row.path, row.checksum, remember), lambda: self._decode_package(row, remember=remember)
        )

    async def decode_package(self, row: CachedFile, body: bytes) -> wire.RegistryPackage:
        """Like `read_package`, for a caller that has the file's bytes."""
        name = row.path.removeprefix("packages/")
        payload = await self._if_large(lambda: self.trust.read(row, body), len(body))
        return await self._if_large(
            lambda: verification.verify_package(payload, name, self._repository), len(payload)
        )

    async def _decode_package(self, row: CachedFile, *, remember: bool) -> wire.RegistryPackage:
        package = await self.decode_package(row, body := await self.read(row))
        if remember:
            self._remember(row.checksum, package)
            if len(body) <= SMALL and hashlib.sha256(body).digest() == row.checksum:
                self._small.put(row.checksum, body)  # the response needs it next
        return package

    def _remember(self, checksum: bytes, package: wire.RegistryPackage) -> None:
        self._decoded[checksum] = package

    async def has_entry_of_other_key(self, name: str) -> bool:
        """Whether a package's cached entry was admitted with a key other than the configured one."""
        if (row := self._index.get_any(entry_path(name))) is None:
            return False
        if row.admission is not None:
            return not row.admission.tls_only and not self.trust.accepts(row)
        try:
            await self.read_package(row)
        except HubError as error:
            return isinstance(error, SignatureFailure)
        return False

    async def record_earlier_key(self, name: str) -> None:
        """Call this before dropping an entry, which alone shows the key of tarballs before 0.7.0."""
        if await self.has_entry_of_other_key(name):
            for row in self._index.all_tarballs(name).values():
                if row.admission is None:
                    self._index.put(msgspec.structs.replace(row, admission=EARLIER_KEY))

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
        copy, entries = await self._cache.read(
            lambda: self._cache.refresh(path, self.listing, max_age),
            lambda copy: self.read_list(copy.row),
        )
        if copy.state == "stale":
            raise Unreachable(f"{path} could not be revalidated")
        return entries, self._cache.now() - self._cache.freshness.age(copy.row)

    async def cached_lists(self) -> SignedLists | None:
        """Return both lists without an upstream request; None if one is not cached or readable."""
        names, versions = self._index.get("names"), self._index.get("versions")
        if names is None or versions is None:
            return None
        as_of = min(
            self._cache.freshness.checked_at(names), self._cache.freshness.checked_at(versions)
        )
        try:
            return SignedLists(await self.read_list(names), await self.read_list(versions), as_of)
        except HubError:
            return None

    async def listed(self, name: str) -> ListEvidence | None:
        """Return a package's entry in the cached `versions`; None if that is missing or unreadable."""
        row = self._index.get("versions")
        retry_at = self._unreadable_until.get(row.checksum) if row else None
        if row is None or (retry_at is not None and self._cache.now() < retry_at):
            return None
        try:
            if (found := self._listed.get((row.checksum, name))) is None:
                versions = await self.read_list(row)
                found = versions_entry(versions, name), versions.is_partial
                self._listed[row.checksum, name] = found
        except HubError:  # each attempt may wait for the storage
            self._unreadable_until = {row.checksum: self._cache.now() + UNREADABLE_FOR}
            return None
        entry, is_partial = found
        return ListEvidence(
            entry, row.fetched_at, self._cache.freshness.validated_at(row), is_partial
        )

    async def entries(
        self, path: str, newer_than: datetime | None = None, *, patient: bool = True
    ) -> tuple[CacheResult, ListEntries]:
        """Return `names` or `versions` and its encoded entries by package."""
        return await self._cache.read(
            lambda: self._cache.get(path, self.listing, newer_than=newer_than, patient=patient),
            lambda copy: self.read_list(copy.row),
        )

    async def read_list(self, row: CachedFile) -> ListEntries:
        """Return the encoded entries of a cached `names` or `versions`, by package."""
        self.trust.require(row)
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
