"""Detects releases removed upstream, records them, and marks their cached tarballs.

hex.pm removes releases and packages of any age, mainly malware. A missing release can also mean a
replayed old file or an object store permission error, so the signed lists must confirm each
removal. Tarballs are retained because lock files refer to them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

import msgspec
import structlog
from cachetools import LRUCache

from hexhub.domain.operations import stored_facts
from hexhub.domain.rules.known_package import EntryEvidence, KnownPackage, State
from hexhub.errors import HubError, NotFound
from hexhub.formats.repository import partial_marks, registry as wire, resource_path
from hexhub.formats.repository.registry_values import Contradiction
from hexhub.formats.repository.resource_path import docs_path, entry_path, tarball_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.rejections import LISTS
from hexhub.mirror.client.hub_detection import HubDetection
from hexhub.mirror.client.upstream import AccessDenied
from hexhub.mirror.registry.package_facts import PackageFacts
from hexhub.mirror.registry.signed_files import SignedFiles
from hexhub.mirror.signatures import verification
from hexhub.mirror.signatures.signed_lists import ListedPackage, Unchecked
from hexhub.mirror.signatures.verification import RolledBack, Unretired
from hexhub.schema import PUBLIC, CachedFile, ReleaseListing, UpstreamRemoval

LIST_MAX_AGE = timedelta(seconds=5)
"""Lists validated within this time are not fetched again."""
DISPUTES_MAX = 20_000


@dataclass(frozen=True, slots=True)
class _Dispute:
    """The upstream stopped serving releases of a cached entry that was validated at `checked_at`."""

    checked_at: datetime
    served: Set[str]
    listed: Set[str]


class UpstreamRemovals:
    def __init__(
        self,
        index: CacheIndex,
        cache: FileCache,
        files: SignedFiles,
        facts: PackageFacts,
        detection: HubDetection,
    ) -> None:
        self._index = index
        self._cache = cache
        self._detection = detection
        self._files = files
        self._facts = facts
        self._disputes: LRUCache[str, _Dispute] = LRUCache(DISPUTES_MAX)

    def get(self, name: str, version: str) -> UpstreamRemoval | None:
        """Return the record of a removal. `KnownPackage` decides whether it still applies."""
        found = self._facts.store.get(name).removals.get(version)
        if (
            found is None
            and (row := self._index.get(tarball_path(name, version)))
            and row.removed_at
        ):
            return self.new_record(name, version, row.removed_at)  # marked before 0.4.0
        return found

    def new_record(self, name: str, version: str, at: datetime) -> UpstreamRemoval:
        """Build the record of a removal whose tarball checksum is unknown."""
        return UpstreamRemoval(
            upstream=self._index.upstream, package=name, version=version, confirmed_at=at
        )

    def disputed_state(self, name: str, version: str) -> State | None:
        """Return the state of a cached release that the upstream stopped serving, or else None."""
        if version in self.contradicted_versions(name):
            return State.CONTRADICTED
        dispute = self._current_dispute(name)
        return None if dispute is None or version in dispute.served else State.UNDETERMINED

    def contradicted_versions(self, name: str) -> Set[str]:
        """Return the versions that the upstream lists, but stopped serving in the entry."""
        dispute = self._current_dispute(name)
        if dispute is not None and dispute.listed:
            return dispute.listed - dispute.served
        # The row carries the contradiction across restarts, and to the other members.
        row = self._index.get(entry_path(name))
        if (
            row
            and row.contradicted_at
            and self._cache.freshness.checked_at(row) <= row.contradicted_at
        ):
            return frozenset(row.contradicted)
        return frozenset()

    def is_disputed(self, known: KnownPackage, version: str) -> bool:
        """Whether the list or the entry has omitted a release, without proving its removal."""
        release = known.releases.get(version)
        if release is not None and Contradiction.UNLISTED in release.contradiction:
            return True
        return version in self.contradicted_versions(known.name)

    def _current_dispute(self, name: str) -> _Dispute | None:
        row, dispute = self._index.get(entry_path(name)), self._disputes.get(name)
        if (
            row is None
            or dispute is None
            or self._cache.freshness.checked_at(row) > dispute.checked_at
        ):
            return None
        return dispute

    async def _dispute(self, name: str, served: Set[str]) -> ListedPackage | None:
        """Note that the upstream serves only these versions, and return its list entries."""
        # A repeated response must not suspend a contradiction while the lists are fetched.
        if (known := self._current_dispute(name)) is None or known.served != served:
            self._note_served(name, served, frozenset())
        try:
            listed = await self._listed(name)
        except HubError as error:
            await self._contradict_without_lists(name, served, error)
            raise
        self._note_served(name, served, _versions(listed))
        return listed

    async def _contradict_without_lists(self, name: str, served: Set[str], error: HubError) -> None:
        """Let rules block the releases that are no longer served, if a list is rejected or partial.

        Such a list cannot confirm a removal, but it shows that the response is not an outage.
        """
        if not isinstance(error, Unchecked) and not any(map(self._cache.is_rolled_back, LISTS)):
            return
        with suppress(HubError):
            if (row := self._index.get(entry_path(name))) is not None:
                cached = versions_of(await self._files.read_package(row))
                if self._detection.is_hub:  # its lists still have the releases that it blocks
                    self._note_served(name, served, cached)
                else:
                    facts = self._facts.store.get(name).facts.items()
                    known = {v for v, each in facts if each.listing and not each.listing.listed}
                    self.record_omitted({name: cached - served - known})

    def _note_served(self, name: str, served: Set[str], listed: Set[str]) -> None:
        if (row := self._index.get(entry_path(name))) is not None:
            checked_at = self._cache.freshness.checked_at(row)
            self._disputes[name] = _Dispute(checked_at, served, listed)
            self._index.invalidate(row.path)  # verdicts depend on disputes
            versions = tuple(sorted(listed - served))
            is_expired = row.contradicted_at is not None and row.contradicted_at < checked_at
            if listed and (versions != row.contradicted or is_expired):
                since = self._cache.now() if versions else None
                self._index.put(
                    msgspec.structs.replace(row, contradicted=versions, contradicted_at=since)
                )

    async def refuse_replay(self, before: EntryEvidence | None, new: wire.RegistryPackage) -> None:
        """Raise RolledBack if `new` may be outdated, unless the signed lists support it.

        Raises NotFound for the entry of a package that was removed, and is still unlisted.
        """
        name, old = new.name, before.package if before else None
        removals = self._facts.store.get(name).removals
        # An entry has no date, so an older one can look like an unretirement or a new release.
        restores = any(
            version in removals or tarball_path(name, version) in self._index.removed
            for version in versions_of(new) - (versions_of(old) if old else set())
        )
        if before is not None:
            try:
                verification.refuse_rollback(before.package, new, before.at)
            except RolledBack:
                if not await self._confirm_change(before.package, new, restores=restores):
                    raise
                return
        if not restores and not (old and verification.drops_flags(old, new)):
            return
        try:
            listed = await self._listed(name)
        except NotFound:
            return  # the upstream has never served lists
        except HubError:
            raise _reversal(new, None) from None
        if old is None and listed is None:
            raise NotFound
        # Without an entry to serve instead, accept it. Its unlisted releases remain removed.
        if old is not None and not _is_current(new, listed):
            raise _reversal(new, listed)

    async def _confirm_change(
        self, old: wire.RegistryPackage, new: wire.RegistryPackage, *, restores: bool
    ) -> bool:
        try:
            listed = await self._dispute(new.name, versions_of(new))
        except NotFound:  # a vendor without lists shows older releases after a license upgrade
            return not restores and versions_of(old) <= versions_of(new)
        except HubError:
            return False
        return _is_current(new, listed) and verification.explains_omissions(old, new, listed)

    def update_tarballs(self, known: KnownPackage, cached: Mapping[str, CachedFile]) -> None:
        """Evict the tarballs of republished releases, and clear the marks of restored ones."""
        for version, row in cached.items():
            if (release := known.releases.get(version)) is None:
                continue
            if row.checksum != release.outer_checksum:
                self._cache.evict(row.path)
            elif row.removed_at is not None:
                self._index.put(msgspec.structs.replace(row, removed_at=None))

    def unmark_restored(self, known: KnownPackage) -> None:
        """Clear the marks of removals that have ended, which a list alone can cause."""
        for version in self._facts.store.get(known.name).removals.keys() - known.removed.keys():
            row = self._index.get(tarball_path(known.name, version))
            if row and row.removed_at and known.as_of and row.removed_at <= known.as_of:
                self.update_tarballs(known, {version: row})

    async def record_unlisted_tarballs(
        self, new: wire.RegistryPackage, cached: Mapping[str, CachedFile]
    ) -> None:
        """Like `record_missing`, if the previous registry entry was evicted or is unreadable.

        Each cached tarball was verified against a signed entry, which proves that it was listed.
        """
        if partial_marks.is_partial(new):
            return
        served = versions_of(new)
        missing = [
            msgspec.structs.replace(
                self.new_record(new.name, version, self._cache.now()),
                checksum=row.checksum,
                listed_at=row.fetched_at,
            )
            for version, row in cached.items()
            if version not in served and row.removed_at is None
        ]
        with suppress(HubError):
            if missing and _versions(await self._dispute(new.name, served)) == served:
                self.record(missing)

    def record_replacement(self, old: EntryEvidence, new: EntryEvidence) -> None:
        """Record the releases that a later entry omits. Only a complete one shows their removal."""
        remaining = versions_of(new.package)
        if partial_marks.is_partial(new.package):
            self._facts.record_existence(old, versions_of(old.package) - remaining)
        else:
            self.record_missing(old, remaining, new.at)

    def record_missing(self, entry: EntryEvidence, remaining: Set[str], at: datetime) -> None:
        """Record the releases of a signed entry that were not among the `remaining` ones `at`."""
        self.record(
            msgspec.structs.replace(
                self.new_record(entry.package.name, release.version, at),
                checksum=release.outer_checksum,
                listed_at=entry.at,
            )
            for release in entry.package.releases
            if release.version not in remaining
        )
        if partial_marks.is_partial(entry.package):  # the earlier entries had more releases
            records = self._facts.store.get(name := entry.package.name)
            seen = {v for v, each in records.facts.items() if each.entry_at and each.entry_at < at}
            seen.update(v for v, row in self._index.tarballs(name).items() if row.fetched_at < at)
            missing = seen - remaining - records.removals.keys()
            self.record(self.new_record(name, version, at) for version in sorted(missing))

    def record(self, records: Iterable[UpstreamRemoval]) -> None:
        """Put removals into effect."""
        changed = []
        for record in records:
            known = self.get(record.package, record.version)
            merged = stored_facts.merge(known, record)
            cached = self.mark_files(merged)
            if known is None:
                entry, log = self._index.get_any(entry_path(record.package)), structlog.get_logger()
                (log.info if self._index.is_incidental(entry) else log.warning)(
                    "release removed upstream",
                    package=record.package,
                    version=record.version,
                    kept=cached,
                )
            if merged != known:
                changed.append(merged)
        self._facts.store.put(changed)

    def record_omitted(self, omitted: Mapping[str, Set[str]]) -> None:
        """Record that the list stopped showing releases. A stale entry then cannot hide that."""
        store, now = self._facts.store, self._cache.now()
        listing = ReleaseListing(listed=False, since=now, at=now)
        store.put(
            msgspec.structs.replace(store.blank(name, version), listing=listing)
            for name, versions in omitted.items()
            if resource_path.parse(entry_path(name)) and self._index.get(entry_path(name))
            for version in versions
        )

    def mark_files(self, record: UpstreamRemoval) -> bool:
        """Mark a removed release's tarball and evict its docs. Return whether it is retained."""
        docs = docs_path(record.package, record.version)
        if self._index.get(docs) is not None:
            self._cache.evict(docs)
        row = self._index.get_any(tarball_path(record.package, record.version))
        if row is None:
            return False
        if record.checksum not in (None, row.checksum):
            self._cache.evict(row.path)  # republished before its removal
            return False
        if row.removed_at is None:
            self._index.put(msgspec.structs.replace(row, removed_at=record.confirmed_at))
        return not self._index.is_unrequested(row)

    async def evict_if_removed(self, row: CachedFile, error: NotFound) -> bool:
        """Whether the signed lists confirm an upstream 404 for a package or API response.

        If so, evict the file. If the whole package was removed, evict its registry entry too.
        """
        name, _, rest = row.path.removeprefix("api/").removeprefix("packages/").partition("/")
        # A web filter sends 403 for everything, which is an outage and disputes nothing.
        disputes = row.path.startswith("packages/") and not isinstance(error, AccessDenied)
        if disputes:
            self._note_served(name, frozenset(), frozenset())
        try:
            listed = await self._listed(name)
        except HubError as failure:
            # A vendor's 403 may be a lapsed license.
            if disputes or (row.path.startswith("packages/") and self._index.upstream == PUBLIC):
                await self._contradict_without_lists(name, frozenset(), failure)
            return False
        policy, _, about = rest.partition("/")
        versions = _versions(listed)
        if disputes:
            # The lists refute the 404, but not an earlier response that omitted releases.
            self._note_served(name, versions - self.contradicted_versions(name), versions)
        elif row.path.startswith("packages/") and self._detection.is_hub:
            # An upstream hub serves its lists, but refuses a package if it blocks every release.
            self._note_served(name, frozenset(), versions)
        version = about.partition("/")[0]
        if listed and versions and not (policy == "releases" and listed.proves_absent(version)):
            return False
        if not versions:
            with suppress(HubError):
                if (entry := self._index.get(entry_path(name))) is not None:
                    self.record_omitted({name: versions_of(await self._files.read_package(entry))})
            if isinstance(error, AccessDenied) and self._index.upstream != PUBLIC:
                return False  # a lapsed license looks like this; the gate still does not pass
            await self.evict_package(name, self._cache.now())
        self._cache.evict(row.path)
        return True

    async def evict_package(self, name: str, at: datetime) -> None:
        """Record that all cached releases of a package were removed, and evict its entry."""
        row = self._index.get(entry_path(name))
        if row is None:
            return
        try:
            entry = self._facts.evidence(row, await self._files.read_package(row))
        except HubError:
            structlog.get_logger().warning("package removed upstream", package=name)
            await self._files.record_earlier_key(name)
        else:
            self.record_missing(entry, frozenset(), at)
        self._facts.before_eviction(row)
        self._cache.evict(row.path)

    async def _listed(self, name: str) -> ListedPackage | None:
        """Return a package's entries in the current upstream lists; None if it is unlisted.

        Raises HubError if the lists are unavailable, disagree, or are partial and omit it.
        """
        return (await self._files.lists(LIST_MAX_AGE)).package(name)


def _reversal(package: wire.RegistryPackage, listed: ListedPackage | None) -> RolledBack:
    if listed is not None and _is_current(package, replace(listed, retired=frozenset())):
        return Unretired(f"{package.name} lacks a retirement that the upstream's lists still show")
    return RolledBack(
        f"{package.name} was rolled back: it reverses a retirement, advisory or removal, "
        "and the upstream's lists do not confirm that"
    )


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
