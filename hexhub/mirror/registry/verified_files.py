"""Defines the cache policy and verification of each upstream file type.

Registry files are verified by the upstream's `Trust`, and tarballs by the checksum in their entry.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from datetime import timedelta
from typing import TYPE_CHECKING

import msgspec
from cachetools import LRUCache

from hexhub.domain.rules.known_package import EntryEvidence
from hexhub.errors import BadUpstreamResponse, HubError
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.formats.packages.docs_archive import ARCHIVE_SIZE_MAX
from hexhub.formats.packages.tarball import TARBALL_SIZE_MAX
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.fetch_coordinator import ValidatedFile
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import CachePolicy, Verified
from hexhub.mirror.client.hub_detection import HubDetection
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.registry import legacy_flags
from hexhub.mirror.registry.fact_store import FactStore
from hexhub.mirror.registry.package_facts import PackageFacts
from hexhub.mirror.registry.signed_files import DECODED_MAX, SignedFiles
from hexhub.mirror.registry.upstream_removals import UpstreamRemovals
from hexhub.mirror.signatures import list_agreement, verification
from hexhub.mirror.signatures.trust import unverified_payload
from hexhub.schema import CachedFile

if TYPE_CHECKING:
    from hexhub.storage import Storage
    from hexhub.storage.caches.memory import SmallBlobs

DOCUMENT_SIZE_MAX = 8 * 1024 * 1024
ABSENCE_PROOF_AGE = timedelta(seconds=60)
REFETCH_INTERVAL = timedelta(seconds=5)
"""Minimum interval between refetches of an entry or list that does not match a requested file."""


class VerifiedFiles(SignedFiles):
    def __init__(
        self,
        index: CacheIndex,
        cache: FileCache,
        storage: Storage,
        small: SmallBlobs,
        facts: FactStore,
        detection: HubDetection,
    ) -> None:
        super().__init__(index, cache, storage, small, detection)
        self._downloaded: LRUCache[str, bytes] = LRUCache(DECODED_MAX)
        """The checksum of each package's latest verified download."""
        self.facts = PackageFacts(index, cache, self, facts)
        self.removals = UpstreamRemovals(index, cache, self, self.facts, detection)
        self.on_omitted = self.removals.record_omitted
        cache.peers.on_peer_file = self._note_peer_file
        cache.peers.is_listed = self._is_listed
        self.package = CachePolicy(
            site="repo",
            size_max=verification.RESOURCE_SIZE_MAX,
            verify=self._verify_package,
            removed=self.removals.evict_if_removed,
            early=True,
            is_signed=True,
            differs=self._differs,
        )
        self.tarball = CachePolicy(
            site="repo",
            size_max=TARBALL_SIZE_MAX,
            verify=self._verify_tarball,
            fresh=None,
            is_archive=True,
            early=True,
        )
        self.docs = CachePolicy(
            site="repo",
            size_max=ARCHIVE_SIZE_MAX,
            verify=self._verify_docs,
            fresh=timedelta(days=1),
            stale=timedelta(days=1),
            absent=timedelta(minutes=5),
            is_archive=True,
        )
        self.document = CachePolicy(
            site="api",
            size_max=DOCUMENT_SIZE_MAX,
            verify=self._verify_document,
            accept="application/json",
            removed=self.removals.evict_if_removed,
        )

    async def _is_listed(self, path: str) -> bool | None:
        """Whether the cached registry lists a file. Only a current `names` shows that it does not."""
        folder, _, file = path.partition("/")
        with suppress(HubError):
            if folder == "packages" and (row := self._index.get("names")):
                if file in (names := await self.read_list(row)):
                    return True
                is_current = self._cache.freshness.age(row) < ABSENCE_PROOF_AGE
                return False if is_current and names.proves_absent(file) else None
            name, _, version = file.removesuffix(".tar").partition("-")
            if folder == "tarballs" and (row := self._index.get(entry_path(name))):
                return True if checksum_of(await self.read_package(row), version) else None
        return True if path in ("names", "versions") and self._index.get(path) else None

    def _note_peer_file(self, peer_file: ValidatedFile) -> None:
        self.facts.store.put(peer_file.removals)
        folder, _, name = peer_file.row.path.partition("/")
        if folder == "packages":
            self._downloaded[name] = peer_file.row.checksum

    async def _verify_package(
        self, path: str, fetched: Fetched, old: CachedFile | None
    ) -> Verified:
        name = path.removeprefix("packages/")
        new = await self.decode_fetched(fetched, name)
        is_evidence = old is not None and self.trust.is_rollback_evidence(old, fetched.signed)
        before = await self.previous_entry(old) if is_evidence else None
        try:
            with self._cache.rejections.accepting_lasting_rollback(path):
                await self.removals.refuse_replay(before, new)
        except verification.RolledBack:
            self.facts.record_flags(new)
            raise
        tarballs = self._index.all_tarballs(name)
        if before is None:
            await self.removals.record_unlisted_tarballs(new, tarballs)
        self._remember(fetched.checksum, new)
        self._downloaded[name] = fetched.checksum
        now = self._cache.now()
        entry = EntryEvidence(new, fetched.checksum, now, now)
        return await self.replace_entry(old, before, entry, tarballs)

    async def _differs(self, row: CachedFile, fetched: Fetched) -> bool:
        try:
            payload = await self.payload(row)
            return await self.on_thread(lambda: unverified_payload(fetched.read()) != payload)
        except HubError:
            return False

    async def previous_entry(self, row: CachedFile | None) -> EntryEvidence | None:
        """Return a cached entry; None if there is none, or if its bytes are lost."""
        try:
            return self.facts.evidence(row, await self.read_package(row)) if row else None
        except HubError:
            return None

    async def replace_entry(
        self,
        old: CachedFile | None,
        before: EntryEvidence | None,
        new: EntryEvidence,
        tarballs: Mapping[str, CachedFile],
    ) -> Verified:
        """Record what an accepted entry changes."""
        if before is not None:
            self.removals.record_replacement(before, new)
        known = await self.facts.observe(old, [before, new] if before else [new])
        self.removals.update_tarballs(known, tarballs)
        if before is None:
            await self.record_earlier_key(new.package.name)
        self._readmit_tarballs(new.package, tarballs)
        return Verified(legacy_flags.encode(known, new.at), list_agreement.summarize(new.package))

    def _readmit_tarballs(
        self, package: wire.RegistryPackage, tarballs: Mapping[str, CachedFile]
    ) -> None:
        """Let an entry verify the tarballs of another key, without a new download."""
        for release in package.releases:
            cached = tarballs.get(release.version)
            row = self._index.get_any(cached.path) if cached else None
            if row is None or row.checksum != release.outer_checksum:
                continue
            if not self.trust.accepts(row):
                self._index.put(msgspec.structs.replace(row, admission=self.trust.admission))

    async def _verify_tarball(
        self, path: str, fetched: Fetched, old: CachedFile | None
    ) -> Verified:
        name, _, rest = path.removeprefix("tarballs/").partition("-")
        row = self._index.get(entry_path(name))
        package = await self.read_package(row) if row is not None else None
        version = rest.removesuffix(".tar")
        if (wanted := checksum_of(package, version)) is None:
            # While storage fails, clients receive entries that are not in the index.
            wanted = checksum_of(self._decoded.get(self._downloaded.get(name, b"")), version)
        if wanted is None:
            raise BadUpstreamResponse(f"{path}: there is no signed checksum for it")
        if fetched.checksum != wanted:
            raise BadUpstreamResponse(f"{path}: its checksum differs from the signed registry")
        return Verified()

    async def _verify_docs(self, path: str, fetched: Fetched, old: CachedFile | None) -> None:
        """Docs are unsigned, so check the format to avoid caching a captive portal's page."""

        def check() -> None:
            verification.verify_archive(fetched.read())

        await self.on_thread(check)

    async def _verify_document(self, path: str, fetched: Fetched, old: CachedFile | None) -> None:
        body = await self.on_thread(fetched.read)
        try:
            msgspec.json.decode(body, type=dict[str, object])
        except DECODE_ERRORS:
            raise BadUpstreamResponse(f"{path}: not a JSON object") from None


def checksum_of(package: wire.RegistryPackage | None, version: str) -> bytes | None:
    """Return a version's tarball checksum from its registry entry, or None."""
    releases = package.releases if package else ()
    return next((r.outer_checksum for r in releases if r.version == version), None)
