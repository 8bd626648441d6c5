"""Imports files that another hub exported. The result does not depend on the order of imports.

Of two copies of a file, the one that the upstream confirmed later wins. The other still proves
which releases and advisories once existed, and newer signed lists prove which releases were removed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from functools import partial

import msgspec

from cluster import ClusterError
from hexhub.domain.rules import release_facts
from hexhub.domain.rules.known_package import EntryEvidence, State
from hexhub.errors import BadUpstreamResponse, HubError, NotFound, Unavailable, Unreachable
from hexhub.formats.repository import key_chain, registry as wire, resource_path
from hexhub.formats.repository.key_chain import ChainError, Check
from hexhub.formats.repository.registry_values import Contradiction
from hexhub.formats.repository.transfer_batch import TransferredFile
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import CachePolicy, Verified
from hexhub.mirror.cache.totals import group_of
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.registry import legacy_flags
from hexhub.mirror.registry.upstream_removals import versions_of
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.mirror.releases.release_status import ReleaseStatuses
from hexhub.mirror.signatures import list_agreement, verification
from hexhub.mirror.signatures.signed_lists import SignedLists, versions_entry
from hexhub.mirror.signatures.trust import Waivers
from hexhub.mirror.transfers.deferred_lists import DeferredLists, list_of
from hexhub.mirror.transfers.file_result import FileResult, describe_rejection
from hexhub.runtime.task_runner import for_each
from hexhub.schema import CachedFile, ReleaseFacts

LISTS = ("names", "versions")
PACKAGES = "packages/"
CONCURRENCY = 64
NO_WAIVERS = Waivers()
REMOVED = "the upstream removed it"


class CacheImport:
    def __init__(
        self,
        index: CacheIndex,
        cache: FileCache,
        files: VerifiedFiles,
        releases: ReleaseStatuses,
        cache_policy: Callable[[str], Awaitable[CachePolicy]],
        toolchains: DeferredLists,
    ) -> None:
        self._toolchains = toolchains
        self._index = index
        self._cache = cache
        self._files = files
        self._removals = files.removals
        self._releases = releases
        self._cache_policy = cache_policy
        self._lock = asyncio.Lock()

    async def policy_of(self, path: str) -> CachePolicy:
        """Return the cache policy of an imported file. Raises NotFound, BadUpstreamResponse."""
        try:
            return self._toolchains.policy(path) or await self._cache_policy(path)
        except Unreachable:
            if not self._index.is_offline():
                raise
            # Unlike an unavailable hub, this must not stop the import of the other files.
            raise BadUpstreamResponse(f"{path}: the list with its checksum is missing") from None

    async def add_file(
        self,
        path: str,
        fetched: Fetched,
        at: datetime,
        since: datetime | None = None,
        waivers: Waivers = NO_WAIVERS,
    ) -> FileResult:
        """Verify and cache a file that the upstream last confirmed `at`, unless it is outdated.

        `since` is when the exporting hub downloaded it. Raises NotFound, BadUpstreamResponse.
        """
        policy = await self.policy_of(path)
        async with self._lock:
            fetched = await self._admit(path, policy, fetched, waivers)
            if listed := list_of(path):
                return await self._add_toolchain_file(listed, path, policy, fetched, at)
            if path.startswith((PACKAGES, "tarballs/", "docs/")):
                add = self._add_package if path.startswith(PACKAGES) else self._add_archive
                result = await add(path, policy, fetched, at)
                self._index.record_request(path)
                self._index.record_use(path, self._cache.now())
                return result
            before = self._lists_validated_at()
            if path in LISTS:
                policy = replace(policy, verify=self._verify_list)
            # The age of the list's content decides how long its retirements contradict an entry.
            since = since if path == "versions" else None
            result = await self._store_if_newer(path, policy, fetched, at, since)
            # An export has `versions` last, so repeating an import completes an interrupted run.
            if path == "versions" or self._lists_validated_at() != before:
                await self._apply_lists()
            return result

    async def add_key_lists(self, intermediate: bytes, signing: bytes) -> None:
        """Verify and store an export's lists, unless the hub has newer ones.

        A transfer may take weeks, and its time is unsigned, so expiry is ignored.
        Raises ChainError, ClusterError.
        """
        if (chain := self._files.trust.chain) is None:
            return
        verify = partial(key_chain.verify_lists, chain.roots, intermediate, signing, now=None)
        exported = await asyncio.to_thread(verify)
        async with self._lock:
            try:
                await chain.accept(intermediate, signing, now=None)
            except ChainError as error:
                is_older = chain.lists and (
                    exported.intermediate.version < chain.lists.intermediate.version
                )
                if error.check is not Check.KEY_LIST_ROLLBACK and not is_older:
                    raise
            await chain.save()

    async def commit(self) -> None:
        """Replicate everything imported so far, which an offline hub cannot download again.

        Raises ClusterError, Unavailable.
        """
        await self._files.facts.store.flush()
        try:
            await self._index.commit_pending()
        except ClusterError as error:
            advice = "run hexhub doctor, then import again"
            raise Unavailable(f"the cluster cannot write; {advice}") from error

    async def _admit(
        self, path: str, policy: CachePolicy, fetched: Fetched, waivers: Waivers
    ) -> Fetched:
        if not policy.is_signed:
            return fetched
        admit = self._files.trust.admit_imported
        return replace(
            fetched, verified=await asyncio.to_thread(admit, path, fetched.read, waivers)
        )

    async def _add_toolchain_file(
        self, listed: str, path: str, policy: CachePolicy, fetched: Fetched, at: datetime
    ) -> FileResult:
        deferred, signature = self._toolchains.deferred, f"{listed}.signed"
        old, result = self._index.get(path), FileResult(path, "fetched")
        is_change = old is not None and old.checksum != fetched.checksum
        if path == listed:
            deferred.pop(listed, None)
            deferred.pop(signature, None)
        is_new_list = (
            path == listed and old and is_change and not self._is_superseded(old, fetched, at)
        )
        if is_new_list or (path == signature and listed in deferred):
            await policy.verify(path, fetched, old)
            deferred[path] = Fetched.small(fetched.read(), fetched.etag, info=fetched.info), at
        elif is_change and listed in deferred and (absent := await self._absent_builds(listed)):
            return _deferred(path, absent)  # the cached list still needs the earlier content
        else:
            result = await self._store_if_newer(path, policy, fetched, at)
        if listed in deferred:
            if lacking := await self._toolchains.lacking(listed):
                return _deferred(path, lacking) if path in deferred else result
            for each in deferred.keys() & {listed, signature}:
                await self._store_if_newer(
                    each, await self._cache_policy(each), *deferred.pop(each)
                )
        self._index.retain(path)
        return result

    async def _absent_builds(self, listed: str) -> set[str]:
        return {
            each for each in await self._toolchains.lacking(listed) if not self._index.get(each)
        }

    async def add_batch(
        self, files: Sequence[TransferredFile], *, allow_rsa: bool, trust_tls: bool
    ) -> list[FileResult]:
        """Like `add_file`, for a complete mirror's entries and tarballs. Raises Unavailable."""
        results: list[FileResult] = []
        superseded: set[str] = set()

        async def add(file: TransferredFile) -> None:
            path, waivers = file.path, Waivers(allow_rsa, trust_tls and file.tls_only)
            try:
                policy = await self._cache_policy(path)
                if len(file.body) > policy.size_max:
                    raise BadUpstreamResponse(f"it has more than {policy.size_max} bytes")
                add = self._add_package if path.startswith(PACKAGES) else self._add_archive
                fetched = await self._admit(
                    path, policy, Fetched.small(file.body, file.etag), waivers
                )
                result = await add(path, replace(policy, is_transfer=True), fetched, file.at)
                self._index.retain(path)
            except NotFound:
                result = FileResult(path, "skipped", "its name is hosted or reserved on this hub")
            except BadUpstreamResponse as error:
                is_expected = group_of(path)[1] in superseded
                why = describe_rejection(error, path)
                result = FileResult(path, "superseded" if is_expected else "failed", why)
            if path.startswith(PACKAGES) and result.status in ("superseded", "removed"):
                superseded.add(group_of(path)[1])
            results.append(result)

        async with self._lock:
            for folder in (PACKAGES, "tarballs/"):  # concurrent writes share a disk sync
                unique = {each.path: each for each in files if each.path.startswith(folder)}
                await for_each(unique.values(), add, CONCURRENCY)
        return results

    async def _verify_list(self, path: str, fetched: Fetched, old: CachedFile | None) -> Verified:
        """Ignore omitted releases, which `_apply_lists` dates by the export."""
        return (await self._files.verify_list(path, fetched, old))[0]

    async def add_removal(self, name: str, version: str, at: datetime) -> bool:
        """Record a removal that the exporting hub confirmed, unless the release is listed since."""
        async with self._lock:
            status = await self._releases.cached(name, version)
            release = status.release
            is_listed = release is not None and Contradiction.UNLISTED not in release.contradiction
            if is_listed and status.as_of is not None and status.as_of >= at:
                return False
            self._removals.record([self._removals.new_record(name, version, at)])
            return True

    def add_facts(self, records: Iterable[ReleaseFacts]) -> None:
        """Merge another hub's flags, listings and entry times. Other unsigned facts are ignored."""
        store = self._files.facts.store
        for each in records:
            blank = store.blank(each.package, each.version)
            flags = release_facts.bounded(each.flags)
            theirs = msgspec.structs.replace(
                blank, entry_at=each.entry_at, flags=flags, listing=each.listing
            )
            store.put([release_facts.merge(blank, theirs)])

    async def _store_if_newer(
        self,
        path: str,
        policy: CachePolicy,
        fetched: Fetched,
        at: datetime,
        since: datetime | None = None,
    ) -> FileResult:
        old, expires = self._index.get(path), policy.fresh is not None
        if old is not None and expires and self._is_superseded(old, fetched, at):
            when = self._cache.freshness.validated_at(old).isoformat(timespec="seconds")
            return FileResult(path, "superseded", f"this hub has a newer copy, validated {when}")
        row, stored = await self._cache.storer.import_file(path, policy, fetched, at)
        if expires and (old is None or old != row or at > self._cache.freshness.validated_at(row)):
            # `fetched_at` cannot order the copies: it is capped, in case this clock is behind.
            fetched_at = min(since or at, at, self._cache.now())
            self._index.put(msgspec.structs.replace(row, fetched_at=fetched_at, validated_at=at))
        return FileResult(path, "fetched" if stored else "had")

    def _is_superseded(self, old: CachedFile, fetched: Fetched, at: datetime) -> bool:
        ours = (self._cache.freshness.validated_at(old), old.checksum)
        return old.checksum != fetched.checksum and (at, fetched.checksum) < ours

    async def _add_package(
        self, path: str, policy: CachePolicy, fetched: Fetched, at: datetime
    ) -> FileResult:
        files, name = self._files, path.removeprefix(PACKAGES)
        package = await files.decode_fetched(fetched, name)
        new = EntryEvidence(package, fetched.checksum, at, at)
        old, lists = self._index.get(path), await self._lists()
        before = await files.previous_entry(old)
        if old is not None and self._is_superseded(old, fetched, at):
            if before is not None:
                await self._learn_from_superseded(old, new, before)
            return await self._store_if_newer(path, policy, fetched, at)
        if lists is not None and not self._record_unlisted(new, lists):
            await self._removals.evict_package(name, lists.as_of)
            return FileResult(path, "removed", REMOVED)

        async def verify(path: str, fetched: Fetched, old: CachedFile | None) -> Verified:
            if before and old and files.trust.is_rollback_evidence(old, fetched.signed):
                _refuse_rollback(before, new, lists)
            return await files.replace_entry(old, before, new, self._index.all_tarballs(name))

        result = await self._store_if_newer(path, replace(policy, verify=verify), fetched, at)
        if files.facts.store.get(name).removals:  # a later validation can restore a release
            await self._releases.cached_package(name)
        return result

    async def _learn_from_superseded(
        self, row: CachedFile, older: EntryEvidence, cached: EntryEvidence
    ) -> None:
        """Record what the cached entry would have changed if it had arrived second."""
        self._removals.record_replacement(older, cached)
        known = await self._files.facts.observe(row, [older, cached])
        retained, current = legacy_flags.encode(known, cached.at), self._index.get(row.path)
        if retained is not None and current is not None and current.checksum == row.checksum:
            self._index.put(msgspec.structs.replace(current, retained=retained))

    async def _add_archive(
        self, path: str, policy: CachePolicy, fetched: Fetched, at: datetime
    ) -> FileResult:
        resource = resource_path.parse(path)
        if resource is None:
            raise NotFound
        status = await self._releases.cached(resource.name, resource.version)
        removal = self._removals.get(resource.name, resource.version)
        if status.state is not State.REMOVED or removal is None:
            return await self._store_if_newer(path, policy, fetched, at)
        if resource.kind == "docs" or removal.checksum is None:
            return FileResult(path, "removed", REMOVED)

        async def verify(path: str, fetched: Fetched, old: CachedFile | None) -> Verified:
            if fetched.checksum != removal.checksum:
                raise BadUpstreamResponse(f"{path}: its checksum differs from the signed registry")
            return Verified()

        # The hub would have retained this tarball if the exports had arrived in order.
        await self._store_if_newer(path, replace(policy, verify=verify), fetched, at)
        self._removals.mark_files(removal)
        return FileResult(path, "removed", f"{REMOVED}; retained for lock files")

    def _lists_validated_at(self) -> datetime | None:
        rows = [row for path in LISTS if (row := self._index.get(path))]
        return (
            min(map(self._cache.freshness.validated_at, rows)) if len(rows) == len(LISTS) else None
        )

    async def _lists(self) -> SignedLists | None:
        lists, as_of = await self._files.cached_lists(), self._lists_validated_at()
        return replace(lists, as_of=as_of) if lists and as_of else None

    def _record_unlisted(self, entry: EntryEvidence, lists: SignedLists) -> bool:
        """Record the releases that newer lists lack. Return False if they lack the package."""
        if lists.as_of <= entry.at or lists.versions.is_partial:
            return True
        try:
            listed = lists.package(entry.package.name)
        except BadUpstreamResponse:
            return True  # the lists disagree, so they prove nothing
        self._removals.record_missing(entry, listed.versions if listed else set(), lists.as_of)
        return listed is not None

    async def _apply_lists(self) -> None:
        """Apply the removals that the lists prove to every older cached package."""
        lists = await self._lists()
        if lists is None:
            return
        async for (row,) in self._index.batches(PACKAGES, 1):
            name = row.path.removeprefix(PACKAGES)
            if self._cache.freshness.validated_at(row) < lists.as_of and not _matches(row, lists):
                unreadable = self._files.facts.evidence(row, wire.RegistryPackage(name, ""))
                entry = await self._files.previous_entry(row) or unreadable
                if not self._record_unlisted(entry, lists):
                    await self._removals.evict_package(name, lists.as_of)


def _deferred(path: str, lacking: set[str]) -> FileResult:
    why = f"the hub retains its earlier list, because the new one selects {min(lacking)}"
    return FileResult(path, "deferred", why)


def _matches(row: CachedFile, lists: SignedLists) -> bool:
    """Whether the lists have all releases of an entry, which then need not be read."""
    with suppress(BadUpstreamResponse):
        listed = versions_entry(lists.versions, row.path.removeprefix(PACKAGES))
        return list_agreement.matches(row.summary, listed)
    return False


def _refuse_rollback(
    cached: EntryEvidence, entry: EntryEvidence, lists: SignedLists | None
) -> None:
    """Raise RolledBack for an apparent replay, unless the signed lists explain it.

    The lists may come from a later export, so they need not match the entry exactly.
    """
    old, new = cached.package, entry.package
    try:
        verification.refuse_rollback(old, new, cached.at)
    except verification.RolledBack:
        with suppress(HubError):
            if lists is not None and (listed := lists.package(new.name)) is not None:
                before, after = versions_of(old), versions_of(new)
                restored = after - before <= listed.versions or lists.as_of > entry.at
                if restored and verification.explains_omissions(old, new, listed):
                    return
        raise
