"""Finds the listed files of one package that the cache lacks, and the reason for each."""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, field
from enum import StrEnum, auto

import msgspec

from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import BadUpstreamResponse, HubError
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.resource_path import entry_path, tarball_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.totals import CacheTotals
from hexhub.mirror.registry.private_names import PACKAGE_NAME, PrivateNames
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.mirror.releases.verdicts import UpstreamVerdicts
from hexhub.mirror.signatures import list_agreement
from hexhub.mirror.signatures.list_entries import ListEntries
from hexhub.mirror.signatures.signed_lists import versions_entry
from hexhub.mirror.toolchains.installs import Installers, is_list
from hexhub.schema import CachedFile, FillFailure

INSTALLERS = "installs/"
"""Stands for the Hex and rebar3 installers wherever a package name is expected."""


class Cause(StrEnum):
    """Why a listed file is not cached. The values appear in JSON."""

    PENDING = auto()
    FAILED = auto()
    EXCLUDED = auto()


class Gap(msgspec.Struct, frozen=True, gc=False):
    """If the cached entry cannot verify a tarball, that `awaits_entry` and shares its `failure`."""

    path: str
    cause: Cause = Cause.PENDING
    reason: str = ""
    version: str = ""
    awaits_entry: bool = False
    failure: FillFailure | None = None


@dataclass(slots=True)
class PackageGaps:
    """The entry comes first, then the tarballs from the newest to the oldest."""

    listed: int = 0
    gaps: list[Gap] = field(default_factory=list)
    newest: str = ""
    """The path of the tarball that a resolver would select."""
    ended_failures: list[FillFailure] = field(default_factory=list)
    unlisted: list[CachedFile] = field(default_factory=list)
    """Tarballs that were stored for an entry that never listed them, as after a quick revert."""


class GapFinder:
    def __init__(
        self,
        index: CacheIndex,
        totals: CacheTotals,
        files: VerifiedFiles,
        names: PrivateNames,
        verdicts: UpstreamVerdicts,
        installers: Installers,
    ) -> None:
        self._index = index
        self._totals = totals
        self._files = files
        self._names = names
        self._verdicts = verdicts
        self._installers = installers

    async def find(self, name: str, versions: ListEntries) -> PackageGaps:
        """Compare a package with `versions`. This sends no request."""
        found = await self._compare(name, versions)
        with self._index.store.view() as view:
            failures = {row.path: row for row in view.scan(FillFailure, name)}
        for path in [each for each in failures if is_installer_list(each)]:
            found.listed += 1  # the refresh of the lists retries it, and deletes its failure
            found.gaps.append(Gap(path, Cause.FAILED, failures.pop(path).reason))
        if failures:
            _apply_failures(found, failures, entry_path(name))
        return found

    async def _compare(
        self, name: str, versions: ListEntries, *, with_used: bool = True
    ) -> PackageGaps:
        if name != INSTALLERS:
            return await self._of_package(name, versions) if name in versions else PackageGaps()
        try:
            wanted = await self._installers.selectable(with_newest=True, with_used=with_used)
            is_cached = self._installers.is_current
            gaps = [Gap(path) for path, sums in wanted.items() if not await is_cached(path, sums)]
        except HubError as error:
            return PackageGaps(1, [Gap(INSTALLERS, Cause.FAILED, str(error))])
        return PackageGaps(len(wanted), gaps)

    async def _of_package(self, name: str, versions: ListEntries) -> PackageGaps:
        path = entry_path(name)
        try:
            if not PACKAGE_NAME.fullmatch(name):
                raise BadUpstreamResponse("the package name is invalid")
            listed = versions_entry(versions, name)
        except BadUpstreamResponse as error:
            return PackageGaps(1, [Gap(path, Cause.EXCLUDED, str(error))])
        entry = self._index.get_any(path)
        entry = entry if entry and self._files.trust.accepts(entry) else None
        in_entry = await self._versions_in(entry, listed)
        wanted = list(dict.fromkeys(listed.versions))
        lacks_entry = in_entry is None or not in_entry.issuperset(wanted)
        if entry and in_entry and self._is_newer_than_list(entry):
            wanted += sorted(in_entry.difference(wanted))
        if not lacks_entry and set(wanted) == set(self._totals.usable_versions(name) or ()):
            return PackageGaps(len(wanted) + 1)
        stored = self._index.all_tarballs(name)
        missing = [
            version
            for version in reversed(wanted)
            if version not in stored or not self._files.trust.accepts(stored[version])
        ]
        found = PackageGaps(len(wanted) + 1)
        if lacks_entry or missing:
            stable = next((each for each in reversed(wanted) if "-" not in each), "")
            found.newest = tarball_path(name, stable or "".join(wanted[-1:]))
            found.gaps = self._explain(
                name, missing, in_entry or frozenset(), lacks_entry=lacks_entry
            )
        if in_entry and not lacks_entry:
            extra = (stored[each] for each in stored.keys() - in_entry)
            filled = (row for row in extra if row.is_fill and row.removed_at is None)
            found.unlisted = list(filter(self._index.is_unrequested, filled))
        return found

    def _is_newer_than_list(self, entry: CachedFile) -> bool:
        """The further releases of an older entry were removed, and are often malware."""
        versions = self._index.get_any("versions")
        return versions is not None and entry.fetched_at > versions.fetched_at

    async def _versions_in(
        self, entry: CachedFile | None, listed: wire.VersionsEntry
    ) -> frozenset[str] | None:
        """Return an entry's versions; None if it is missing or unreadable."""
        if entry is None:
            return None
        if list_agreement.matches(entry.summary, listed):
            return frozenset(listed.versions)
        with suppress(HubError):
            package = await self._files.read_package(entry, remember=False)
            return frozenset(each.version for each in package.releases)
        return None

    def _explain(
        self, name: str, missing: Sequence[str], in_entry: Set[str], *, lacks_entry: bool
    ) -> list[Gap]:
        is_withheld = self._names.source(name) is not PackageSource.UPSTREAM

        def explain(path: str, version: str) -> Gap:
            if is_withheld:
                return Gap(path, Cause.EXCLUDED, "the name is withheld", version)
            # Offline, the entry of a denied package is no gap either: it may have been evicted.
            is_unwanted = self._index.is_offline() and self._verdicts.rules.denying_package(name)
            if self._verdicts.is_denied(name, version) if version else is_unwanted:
                return Gap(path, Cause.EXCLUDED, "a deny rule blocks the release", version)
            return Gap(path, version=version, awaits_entry=version not in in_entry)

        entry = [explain(entry_path(name), "")] if lacks_entry else []
        return entry + [explain(tarball_path(name, each), each) for each in missing]


def is_installer_list(path: str) -> bool:
    """Whether a path is a list of installers, or its signature."""
    return path.startswith(INSTALLERS) and is_list(path.removeprefix(INSTALLERS))


def _apply_failures(found: PackageGaps, failures: Mapping[str, FillFailure], entry: str) -> None:
    pending: Set[str] = {gap.path for gap in found.gaps if gap.cause is Cause.PENDING}
    found.ended_failures = [row for path, row in failures.items() if path not in pending]
    of_entry = failures.get(entry) if entry in pending else None
    for at, gap in enumerate(found.gaps):
        own = failures.get(gap.path)
        if gap.path in pending and (failure := of_entry if gap.awaits_entry else own):
            reason = own.reason if own else f"{entry}: {failure.reason}"
            found.gaps[at] = msgspec.structs.replace(
                gap, cause=Cause.FAILED, reason=reason, failure=failure
            )
