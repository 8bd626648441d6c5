"""Defines the cache policy and verification of each upstream file type.

Registry files are verified by signature, and tarballs by the checksum in a signed file.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta
from typing import TYPE_CHECKING

import msgspec
from cachetools import LRUCache

from hexhub.domain.rules.known_package import EntryEvidence
from hexhub.errors import BadUpstreamResponse, HubError
from hexhub.formats.packages.docs_archive import ARCHIVE_SIZE_MAX
from hexhub.formats.packages.tarball import TARBALL_SIZE_MAX
from hexhub.formats.repository import registry as wire
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.fetch_coordinator import ValidatedFile
from hexhub.mirror.cache.file_cache import CachePolicy, FileCache
from hexhub.mirror.client.hub_detection import HubDetection
from hexhub.mirror.client.upstream import Fetched
from hexhub.mirror.registry import legacy_flags
from hexhub.mirror.registry.fact_store import FactStore
from hexhub.mirror.registry.package_facts import PackageFacts
from hexhub.mirror.registry.signed_files import DECODED_MAX, SignedFiles
from hexhub.mirror.registry.upstream_removals import UpstreamRemovals, versions_of
from hexhub.mirror.signatures import verification
from hexhub.schema import CachedFile, RetainedFlags

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

    from hexhub.storage import Storage
    from hexhub.storage.memory import SmallBlobs

DOCUMENT_SIZE_MAX = 8 * 1024 * 1024
REFETCH_INTERVAL = timedelta(seconds=5)
"""Minimum interval between refetches of an entry or list that does not match a requested file."""


class VerifiedFiles(SignedFiles):
    def __init__(
        self,
        copies: CacheIndex,
        mirrored: FileCache,
        storage: Storage,
        small: SmallBlobs,
        public_key: RSAPublicKey,
        facts: FactStore,
        detection: HubDetection,
    ) -> None:
        super().__init__(copies, mirrored, storage, small, public_key)
        self._downloaded: LRUCache[str, bytes] = LRUCache(DECODED_MAX)
        """The checksum of each package's latest verified download."""
        self.facts = PackageFacts(self, facts)
        self.removals = UpstreamRemovals(self, self.facts, detection)
        self.on_omitted = self.removals.record_omitted
        mirrored.on_peer_file = self._note_peer_file
        self.package = CachePolicy(
            site="repo",
            size_max=verification.RESOURCE_SIZE_MAX,
            verify=self._verify_package,
            removed=self.removals.evict_if_removed,
            early=True,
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

    def _note_peer_file(self, vouched: ValidatedFile) -> None:
        self.facts.store.put(vouched.removals)
        folder, _, name = vouched.row.path.partition("/")
        if folder == "packages":
            self._downloaded[name] = vouched.row.checksum

    async def _verify_package(
        self, path: str, fetched: Fetched, old: CachedFile | None
    ) -> RetainedFlags | None:
        name = path.removeprefix("packages/")
        new = await self._if_large(lambda: self.unseal_package(fetched.read(), name), fetched.size)
        before = await self.previous_entry(old)
        with self.cache.rejections.accepting_lasting_rollback(path):
            await self.removals.refuse_replay(before, new)
        tarballs = self.index.tarballs(name)
        if before is None:
            await self.removals.record_unlisted_tarballs(new, tarballs)
        self._remember(fetched.checksum, new)
        self._downloaded[name] = fetched.checksum
        now = self.cache.now()
        entry = EntryEvidence(new, fetched.checksum, now, now)
        return await self.replace_entry(old, before, entry, tarballs)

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
    ) -> RetainedFlags | None:
        """Record what an accepted entry changes, and return the retained flags of its row."""
        if before is not None:
            self.removals.record_missing(before, versions_of(new.package), new.at)
        known = await self.facts.observe(old, [before, new] if before else [new])
        self.removals.update_tarballs(known, tarballs)
        return legacy_flags.encode(known, new.at)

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


def checksum_of(package: wire.RegistryPackage | None, version: str) -> bytes | None:
    """Return a version's tarball checksum from its registry entry, or None."""
    releases = package.releases if package else ()
    return next((r.outer_checksum for r in releases if r.version == version), None)
