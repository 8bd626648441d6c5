"""Collects the evidence about a package, and records whatever must outlast the cached files.

Reading is the only path to a record. A package that an earlier release or another member cached
therefore needs no migration, and a package that the hub never used has no record.

Every read merges the cached entry and list with the stored records, and stores what changed.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence, Set
from dataclasses import dataclass, replace
from datetime import datetime

import msgspec
import structlog
from cachetools import LRUCache

from hexhub.domain.rules import known_package, release_facts
from hexhub.domain.rules.known_package import (
    EntryEvidence,
    KnownPackage,
    ListEvidence,
    PackageRecords,
)
from hexhub.formats.repository import registry as wire
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.registry import legacy_flags
from hexhub.mirror.registry.fact_store import FactStore
from hexhub.mirror.registry.signed_files import DECODED_MAX, SignedFiles
from hexhub.schema import CachedFile, ReleaseFacts

OFF_LOOP_RELEASES = 30


@dataclass(frozen=True, slots=True)
class _Memo:
    source: Hashable
    times: Hashable | None
    """The validation times, if a later one can change the result."""
    known: KnownPackage


class PackageFacts:
    def __init__(
        self, index: CacheIndex, cache: FileCache, files: SignedFiles, store: FactStore
    ) -> None:
        self._index = index
        self._cache = cache
        self._files = files
        self.store = store
        self._memo: LRUCache[tuple[str, bool], _Memo] = LRUCache(DECODED_MAX)

    async def read(self, name: str, row: CachedFile | None, *, lists: bool = True) -> KnownPackage:
        """Return what is known about a package whose cached entry is `row`. Raises Unavailable.

        Without `lists`, contradictions may be missing. A download that no rule examines passes it,
        so that it never waits until a new list is decoded.
        """
        entry = self.evidence(row, await self._files.read_package(row)) if row else None
        lists = entry is not None and (lists or bool(self.store.get(name).removals))
        listed = await self._files.listed(name) if lists else None
        records = self.store.get(name)
        is_partial = listed is not None and listed.is_partial
        source = (
            row and (row.checksum, row.retained),
            records,
            listed and listed.entry,
            is_partial,
        )
        times = (entry and entry.at, listed and (listed.since, listed.at))
        memo = self._memo.get((name, lists))
        if memo is None or memo.source != source or memo.times not in (None, times):
            known = await self._observe(records, row, [entry] if entry else [], listed)
            if listed is not None:
                known = known_package.with_list(known, listed)
            can_expire = bool(is_partial or records.removals or known.retained) or any(
                each.listing for each in known.facts.values()
            )
            memo = self._memo[name, lists] = _Memo(source, times if can_expire else None, known)
        elif entry is not None and memo.known.as_of != entry.at:
            known = replace(memo.known, as_of=entry.at)
            memo = self._memo[name, lists] = replace(memo, known=known)
        return memo.known

    def evidence(self, row: CachedFile, package: wire.RegistryPackage) -> EntryEvidence:
        """Date a cached entry."""
        at = self._cache.freshness.validated_at(row)
        return EntryEvidence(package, row.checksum, row.validated_at or row.fetched_at, at)

    async def observe(
        self, row: CachedFile | None, entries: Sequence[EntryEvidence]
    ) -> KnownPackage:
        """Record the facts of entries, of which the last prevails. `row` is the cached one's."""
        name = entries[-1].package.name
        listed = await self._files.listed(name) if self.store.get(name).removals else None
        return await self._observe(self.store.get(name), row, entries, listed)

    async def _observe(
        self,
        records: PackageRecords,
        row: CachedFile | None,
        entries: Sequence[EntryEvidence],
        listed: ListEvidence | None,
    ) -> KnownPackage:
        current = entries[-1] if entries else None
        at = (
            self._cache.freshness.validated_at(row) if row and (row.flags or row.retained) else None
        )
        if at is None and known_package.is_plain(records, entries, listed):
            return known_package.plain(records.name, current)

        def merge() -> tuple[KnownPackage, list[ReleaseFacts]]:
            legacy = legacy_flags.decode(records, row, at) if row and at else ()
            facts = known_package.observe(records, entries, listed, legacy)
            changed = [
                each
                for version, each in facts.items()
                if release_facts.differs(records.facts.get(version), each)
            ]
            return known_package.build(records, facts, current), changed

        size = len(records.facts) + sum(len(each.package.releases) for each in entries)
        known, changed = await self._files.on_thread(merge) if size > OFF_LOOP_RELEASES else merge()
        self.store.put(changed)
        if any(
            each.version in known.retained and each.version in known.releases for each in changed
        ):
            log = structlog.get_logger()
            (log.info if self._index.is_incidental(row) else log.warning)(
                "upstream dropped an advisory or security retirement; retaining it",
                package=records.name,
            )
        return known

    def record_flags(self, rejected: wire.RegistryPackage) -> None:
        """Record the flags of a correctly signed entry that may be a rollback. None is withdrawn."""
        records, now = self.store.get(rejected.name), self._cache.now()
        changed = []
        for release in rejected.releases:
            if flags := release_facts.flags_of(rejected, release, now):
                blank, old = records.blank(release.version), records.facts.get(release.version)
                new = release_facts.merge(old or blank, msgspec.structs.replace(blank, flags=flags))
                if release_facts.differs(old, new):
                    changed.append(new)
        self.store.put(changed)

    def record_existence(self, entry: EntryEvidence, versions: Set[str]) -> None:
        """Record that an entry had these releases, so that their later removal is recognized."""
        self.store.put(
            msgspec.structs.replace(
                self.store.blank(entry.package.name, release.version),
                entry_at=entry.at,
                flags=release_facts.flags_of(entry.package, release, entry.at),
            )
            for release in entry.package.releases
            if release.version in versions
        )

    def before_eviction(self, row: CachedFile) -> None:
        """Record the latest validation of an entry's flags, which only its row implies so far."""
        records = self.store.get(row.path.removeprefix("packages/"))
        at = self._cache.freshness.validated_at(row)
        self.store.put(legacy_flags.decode(records, row, at))
        self.store.put(_seen(each, at) for each in records.facts.values() if each.flags)


def _seen(facts: ReleaseFacts, at: datetime) -> ReleaseFacts:
    flags = tuple(
        each if each.dropped_at else msgspec.structs.replace(each, seen_at=max(each.seen_at, at))
        for each in facts.flags
    )
    return msgspec.structs.replace(facts, flags=flags)
