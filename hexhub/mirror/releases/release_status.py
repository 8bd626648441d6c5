"""Fetches upstream packages with their facts, and determines the status of a release.

Beyond a verdict, a release can be absent, withheld or undetermined. It is undetermined if the
upstream stopped serving it while the lists are unavailable. `test_release_states.py` checks every
access path against the manual's table, and `test_release_model.py` runs random sequences.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial

from cluster import ClusterError
from hexhub.derived.active_rules import ActiveRules
from hexhub.domain.rules.known_package import KnownPackage, State
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import BadUpstreamResponse, HubError, NotFound
from hexhub.formats.repository import partial_marks, registry as wire, resource_path
from hexhub.formats.repository.resource_path import entry_path, tarball_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import CacheResult
from hexhub.mirror.client.hub_detection import HubDetection
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.client.upstream import AccessDenied, Upstream
from hexhub.mirror.registry.companions import Companions
from hexhub.mirror.registry.header_relay import HeaderRelay
from hexhub.mirror.registry.hosted_copies import CHECKED_WITHIN
from hexhub.mirror.registry.list_poller import ListPoller
from hexhub.mirror.registry.private_names import PACKAGE_NAME, PrivateNames
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.mirror.signatures import list_agreement, verification
from hexhub.schema import PUBLIC, CachedFile

REFRESH_AFTER = timedelta(seconds=5)
"""The age from which a cached file that contradicts the caller is fetched again."""
LISTS_MAX_AGE = timedelta(seconds=60)
PROBE_VALID = timedelta(seconds=30)
ERROR_SHOWN = timedelta(minutes=10)
BARRIER_WAIT_S = 1.0


@dataclass(frozen=True, slots=True)
class ReleaseStatus:
    """A release's state, and when the upstream last confirmed it."""

    state: State
    known: KnownPackage
    as_of: datetime | None = None
    release: wire.RegistryRelease | None = None
    """Set if the cached entry has the release, and it is present, contradicted or withheld."""
    stale: bool = False
    """Whether the registry entry has expired and could not be revalidated."""


class ReleaseStatuses:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        cache: FileCache,
        files: VerifiedFiles,
        poller: ListPoller,
        names: PrivateNames,
        rules: ActiveRules,
        detection: HubDetection,
        relay: HeaderRelay,
    ) -> None:
        self._index = index
        self._cache = cache
        self._relay = relay
        self._upstream = upstream
        self._detection = detection
        self._files = files
        self._poller = poller
        self._names = names
        self._rules = rules
        self._companions = Companions(index, cache, files, names)
        self._probed: tuple[datetime, bool] | None = None
        self._lists_failed_at: datetime | None = None
        self._update_failed_at: datetime | None = None

    async def package(
        self, name: str, *, newer_than: datetime | None = None, trust_lists: bool = False
    ) -> tuple[CacheResult, KnownPackage]:
        """Return a package's signed file and its facts. Raises NotFound and the cache's errors.

        Downloads pass `trust_lists`: a copy that the polled lists confirm is not revalidated, and a
        slow upstream is not awaited. The lists do not show every change, so checks must not use it.
        """
        await self._names.require_requestable(name)
        is_checked = not trust_lists or self._rules.for_repository(self._upstream.name).needs_facts
        if trust_lists and self._poller.is_current:
            self._companions.revalidate_with(name)
        copy, known = await self._read(name, newer_than, trust_lists, is_checked)
        if trust_lists:
            self._companions.record(known.entry)
        may_wait = not trust_lists or not self._upstream.is_slow("repo")
        if known.is_contradicted and (is_checked or known.removed) and may_wait:
            # Either file is probably just older than the other, and must not block a build for that.
            with suppress(HubError, TimeoutError):
                async with asyncio.timeout(self._upstream.settings.wait_s):
                    await self._files.lists(REFRESH_AFTER)
            since = self._cache.now() - REFRESH_AFTER if copy.state == "hit" else None
            copy, known = await self._read(name, since, trust_lists, True)
        self._files.removals.unmark_restored(known)
        if known.removed and not known.releases and known.is_amended:
            raise NotFound  # the entry has only removed releases
        return copy, known

    async def signed_file(self, name: str) -> CacheResult:
        """Return a package's file for the transparent mirror, which cannot apply facts to it."""
        await self._names.require_requestable(name)
        path = entry_path(name)

        async def find() -> CacheResult:
            return await self._relay.get(
                path, self._files.package, await self._poller.confirmation(path)
            )

        if self._poller.is_current:
            self._companions.revalidate_with(name)
        copy, entry = await self._cache.read(find, lambda each: self._files.read_package(each.row))
        self._companions.record(entry)
        return copy

    async def _read(
        self, name: str, newer_than: datetime | None, trust_lists: bool, is_checked: bool
    ) -> tuple[CacheResult, KnownPackage]:
        return await self._cache.read(
            partial(self._find, name, newer_than, trust_lists),
            lambda copy: self._files.facts.read(name, copy.row, lists=is_checked),
        )

    async def _find(self, name: str, newer_than: datetime | None, trust_lists: bool) -> CacheResult:
        path = entry_path(name)
        return await self._cache.get(
            path,
            self._files.package,
            newer_than=newer_than,
            patient=not trust_lists,
            listed=await self._poller.confirmation(path) if trust_lists else None,
        )

    async def look_up_package(self, name: str) -> KnownPackage:
        """Return a package's facts, and fetch only a missing entry. It counts as no use."""
        await self._names.require_requestable(name)
        path = entry_path(name)
        row = self._index.get(path) or (await self._cache.look_up(path, self._files.package)).row
        return await self._files.facts.read(name, row)

    async def cached_package(self, name: str) -> KnownPackage:
        """Return a package's facts without a request. Its entry may be missing or unreadable."""
        if not PACKAGE_NAME.fullmatch(name):
            return KnownPackage(name)
        with suppress(HubError):
            known = await self._files.facts.read(name, self._index.get(entry_path(name)))
            self._files.removals.unmark_restored(known)
            return known
        return await self._files.facts.read(name, None)

    async def cached(self, name: str, version: str) -> ReleaseStatus:
        """Return the status without a request. Only `lookup` can establish absence."""
        return self._status(await self.cached_package(name), version)

    async def last_known(self, name: str, version: str) -> ReleaseStatus:
        """Like `lookup`, without a request: the cache establishes absence while the upstream works."""
        found = await self.cached(name, version)
        known, names = found.known, self._names
        if found.state is State.REMOVED:
            return found
        is_failing = self._upstream.settings.offline or self._poller.is_failing
        is_failing = is_failing or self._upstream.circuit.state != "closed"
        if known.entry is None and (
            not PACKAGE_NAME.fullmatch(name) or (not is_failing and await names.is_unlisted(name))
        ):
            return replace(found, state=State.ABSENT)
        if names.source(name) is not PackageSource.UPSTREAM:
            is_listed = known.entry is not None or name in (await names.cached_names() or ())
            return replace(found, state=State.WITHHELD) if is_listed else found
        if known.entry is None or known.as_of is None:
            return found
        age, fresh = self._cache.now() - known.as_of, self._files.package.fresh
        stale = age > CHECKED_WITHIN or (is_failing and fresh is not None and age > fresh)
        if found.state is State.UNDETERMINED and not (
            stale or is_failing or partial_marks.is_partial(known.entry)
        ):
            return replace(found, state=State.ABSENT)
        if found.state is State.PRESENT and (
            disputed := self._files.removals.disputed_state(name, version)
        ):
            return ReleaseStatus(disputed, known)
        return replace(found, stale=stale)

    def _status(self, known: KnownPackage, version: str) -> ReleaseStatus:
        if (release := known.releases.get(version)) is not None:
            return ReleaseStatus(known.state(version), known, known.as_of, release)
        is_valid = PACKAGE_NAME.fullmatch(known.name)
        if is_valid and (removal := self._files.removals.get(known.name, version)):
            return ReleaseStatus(State.REMOVED, known, removal.confirmed_at)
        return ReleaseStatus(known.state(version), known)

    async def lookup(
        self, name: str, version: str, checksum: str | None = None, since: datetime | None = None
    ) -> ReleaseStatus:
        """Return the current status. An upstream failure is a status, not an exception.

        An entry whose outer checksum differs from the hexadecimal `checksum` is fetched again.
        A release is absent only in files that were validated after `since`, the start of a check.
        """
        recently = self._cache.now() - REFRESH_AFTER
        since = max(since or recently, recently)
        try:
            self._names.require_public(name)
        except NotFound:
            if self._names.source(name) is not PackageSource.UPSTREAM:
                return await self._lookup_withheld(name, version, since)
            return ReleaseStatus(State.ABSENT, KnownPackage(name), self._cache.now())
        known, absent_at, stale = None, None, False
        try:
            await self._update_lists()
            await self._names.require_requestable(name, since=since)
            copy, known = await self._current_entry(name, version, checksum, since)
            if version not in known.releases and copy.state != "stale":
                copy, known, absent_at = await self._compare_with_list(name, version, since)
            stale = copy.state == "stale"
        except NotFound:
            absent_at = await self._confirm_absence(name, since)
        except (HubError, TimeoutError):
            pass
        found = self._status(known or await self._files.facts.read(name, None), version)
        disputed = self._files.removals.disputed_state(name, version)
        if stale and self._detection.is_hub and not self._index.get("versions"):
            disputed = State.UNDETERMINED  # only the lists distinguish a block from an outage
        if found.state is State.PRESENT and disputed is not None:
            return ReleaseStatus(disputed, found.known)
        if found.state is State.UNDETERMINED and absent_at is not None:
            # Another member may have fetched the entry and recorded a removal just now.
            with suppress(ClusterError, TimeoutError):
                async with asyncio.timeout(BARRIER_WAIT_S):
                    await self._index.store.barrier()
            found = self._status(found.known, version)
            if found.state is State.UNDETERMINED:
                return ReleaseStatus(State.ABSENT, found.known, absent_at)
        if stale and (listed_at := await self._confirmed_by_lists(found)) is not None:
            found = replace(found, as_of=listed_at)
        return replace(found, stale=stale)

    async def _confirmed_by_lists(self, found: ReleaseStatus) -> datetime | None:
        """Return when later lists agreed with a release whose entry could not be revalidated."""
        name, release = found.known.name, found.release
        row, lists = self._index.get(entry_path(name)), await self._files.cached_lists()
        if row is None or lists is None or release is None or found.as_of is None:
            return None
        if lists.as_of <= found.as_of or lists.versions.is_partial or not self._is_confirmable(row):
            return None
        try:
            entry, listed = await self._files.read_package(row), lists.package(name)
        except HubError:
            return None
        # The lists show which releases have an advisory, but not a further one for the same release.
        flagged = {each.version for each in entry.releases if each.advisory_indexes}
        if listed is None or release.version in flagged or flagged != listed.with_advisories:
            return None
        agreement = list_agreement.compare(
            replace(entry, advisories=()),
            listed,
            row.fetched_at,
            is_hexpm=self._files.trust.has_hexpm_key,
        )
        return lists.as_of if agreement.confirms(found.as_of) else None

    def _is_confirmable(self, row: CachedFile) -> bool:
        """Whether the lists may stand in for the revalidation of this cached entry."""
        # An offline hub reports the age of its entries, and has no revalidation that could fail.
        if self._names.hosted_copies.is_offline:
            return False
        return row.rejected_at is None and self._files.trust.is_confirmed(row)

    def signature_failure(self, status: ReleaseStatus) -> str | None:
        """Describe the signature failure that prevents the check of a release, if there is one."""
        failures, name = self._cache.signature_failures, status.known.name
        is_unknown = status.state is State.UNDETERMINED
        paths = [entry_path(name)] if PACKAGE_NAME.fullmatch(name) else []
        if self._upstream.name == PUBLIC or status.stale or is_unknown:
            paths += ["names", "versions"]  # a vendor's current entry is checked without them
        applies = failures.since if is_unknown else failures.prevents_check
        return next((str(failures.error(path)) for path in paths if applies(path)), None)

    def clear_failure(self) -> None:
        """Let the next lookup request the lists again."""
        self._update_failed_at = None

    async def _lookup_withheld(self, name: str, version: str, since: datetime) -> ReleaseStatus:
        """Use only the cache and the name list, so that the name is not sent.

        A name that the upstream lacks has the status of any unknown one, or callers could probe for
        private names.
        """
        found = await self.cached(name, version)
        if found.state is State.REMOVED:
            return found
        if found.known.entry is None:
            if (absent_at := await self._confirm_absence(name, since)) is not None:
                return ReleaseStatus(State.ABSENT, found.known, absent_at)
            if name not in (await self._names.cached_names() or ()):
                return found
        return replace(found, state=State.WITHHELD)

    async def _current_entry(
        self, name: str, version: str, checksum: str | None, since: datetime
    ) -> tuple[CacheResult, KnownPackage]:
        copy, known = await self.package(name)
        release = known.releases.get(version)
        listed = release.outer_checksum if release else None
        contradicts = release is None or bool(checksum and listed and listed.hex() != checksum)
        # Downloads may use an expired entry while it is refreshed. A gate would miss advisories.
        if contradicts or copy.state == "stale":
            return await self.package(name, newer_than=since)
        return copy, known

    async def _update_lists(self) -> None:
        """Only downloads start the polling, and an entry alone cannot reveal that it is outdated."""
        failed_at = self._update_failed_at
        has_failed = failed_at is not None and abs(self._cache.now() - failed_at) < LISTS_MAX_AGE
        if has_failed or self._upstream.name != PUBLIC:
            return
        try:
            async with asyncio.timeout(self._upstream.settings.wait_s):
                await self._files.lists(LISTS_MAX_AGE)
        except (HubError, TimeoutError):
            self._update_failed_at = self._cache.now()

    async def _compare_with_list(
        self, name: str, version: str, since: datetime
    ) -> tuple[CacheResult, KnownPackage, datetime | None]:
        """Read a package that lacks a release again. The time is set if that can prove absence."""
        is_complete = is_listless = False
        try:
            lists = await self._files.lists(self._cache.now() - since)
            is_complete = not lists.versions.is_partial
        except (NotFound, BadUpstreamResponse):
            if self._upstream.name == PUBLIC:
                is_listless = await self._needs_no_lists()
            else:  # a vendor refuses its missing lists with any status
                is_listless = self._index.get("versions") is None
        except HubError:
            pass
        copy, known = await self.package(name)
        if known.is_only_listed(version) and (row := self._index.get("versions")):
            # The release may have been published since the entry was validated.
            copy, known = await self.package(name, newer_than=row.fetched_at)
        # A list without the package proves nothing: a hub before 0.7.0 marks no partial list.
        is_proof = copy.state != "stale" and (is_listless or (is_complete and bool(known.listed)))
        is_proof = is_proof and not (known.entry and partial_marks.is_partial(known.entry))
        is_missing = known.state(version) is State.UNDETERMINED
        if is_proof and is_missing and self._detection.is_hub:
            is_proof = await self._hub_lacks_tarball(tarball_path(name, version))
        return copy, known, known.as_of if is_proof else None

    async def _hub_lacks_tarball(self, path: str) -> bool:
        """A hub's lists omit denied releases and, offline, uncached ones. Those never return 404."""
        if resource_path.parse(path) is None:
            return True
        try:
            await self._upstream.fetch("repo", path, _discard, size_max=0, etag="*")
        except HubError as error:
            return isinstance(error, NotFound) and not isinstance(error, AccessDenied)
        return False

    async def _confirm_absence(self, name: str, since: datetime) -> datetime | None:
        """Return when the upstream confirmed that it has no such package, or None.

        A 403 or 404 for the package is no evidence: web filters and object stores send them too.
        """
        try:
            copy, names = await self._files.entries("names", since)
            if copy.state != "stale":
                return (
                    self._cache.freshness.validated_at(copy.row)
                    if names.proves_absent(name)
                    else None
                )
        except NotFound:
            if await self._needs_no_lists():
                return self._cache.now()
        except (HubError, TimeoutError):
            pass
        self._lists_failed_at = self._cache.now()
        return None

    async def _needs_no_lists(self) -> bool:
        """A hub always has lists, but returns 404 for them if the API key is missing or wrong."""
        return not self._detection.is_hub and await self.has_no_lists()

    async def has_no_lists(self) -> bool:
        """Whether the upstream lacks a list, as opposed to denying access to it."""
        if self._files.trust.has_hexpm_key or self._index.get("versions"):
            return False
        if self._probed is None or self._probed[0] <= self._cache.now():
            missing, path = False, "versions" if self._index.get("names") else "names"
            try:
                # The cache of 404 responses does not retain the status.
                await self._upstream.fetch(
                    "repo", path, _discard, size_max=verification.RESOURCE_SIZE_MAX
                )
            except HubError as error:
                missing = isinstance(error, NotFound) and not isinstance(error, AccessDenied)
            self._probed = (self._cache.now() + PROBE_VALID, missing)
        return self._probed[1]

    @property
    def last_error(self) -> str | None:
        """Describe a recent failure to confirm an absence. The circuit breaker ignores a 403."""
        at = self._lists_failed_at
        if at is None or self._cache.now() - at > ERROR_SHOWN:
            return None
        row = self._index.get("names")
        if row is not None and self._cache.freshness.checked_at(row) > at:
            return None
        return "the upstream refused a package and its name list; check web filters and credentials"


async def _discard(_: Fetched) -> None:
    return None
