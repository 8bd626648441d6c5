"""Decides which releases of an upstream package the rules block, for every access path.

This adds the facts that only rules need to a `KnownPackage`: imported advisories and licenses.

A verdict holds while the rules, the imported advisories and its `dependencies` are unchanged, while
the package's entry is fresh, and at most `until` the time that it states.
"""

from __future__ import annotations

from collections.abc import Mapping, Set
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial
from itertools import chain, islice

from cluster import View
from hexhub.derived.active_rules import ActiveRules
from hexhub.derived.blocked_memo import BlockedMemo, next_expiry
from hexhub.domain.catalog import advisories
from hexhub.domain.rules import evaluation, license_rules
from hexhub.domain.rules.known_package import KnownPackage
from hexhub.domain.rules.precedence import RuleSet
from hexhub.domain.rules.release_rules import Blocked, Verdict
from hexhub.errors import HubError
from hexhub.formats.packages.version import is_stable
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.resource_path import entry_path, tarball_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.client.hub_detection import HubDetection
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.registry.list_poller import ListPoller
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.mirror.releases.upstream_licenses import Licenses, UpstreamLicenses
from hexhub.schema import PUBLIC

OFF_LOOP_RELEASES = 100
PROVISIONAL_FOR = timedelta(seconds=1)
"""The lifetime of a verdict whose evidence can change without a change of any file."""


@dataclass(frozen=True, slots=True)
class PackageVerdicts:
    """The blocked releases of a package.

    `unchecked` has those that are blocked only by the license of a stand-in release, because `error`
    prevented a download or none was allowed.
    """

    blocked: Blocked
    unchecked: frozenset[str] = frozenset()
    error: HubError | None = None
    until: datetime | None = None

    def blocks(self, version: str) -> bool:
        """Whether a release is known to be blocked."""
        return version in self.blocked and version not in self.unchecked

    def is_in_cooldown(self, version: str) -> bool:
        """Whether no automatic rule but a cooldown blocks a release. A `deny` rule may too."""
        return version in self.blocked and self.blocked[version].until is not None


@dataclass(frozen=True, slots=True)
class ReleaseVerdict:
    """If `is_unchecked`, a license rule blocks the release only because its license is unknown."""

    verdict: Verdict
    is_unchecked: bool = False
    error: HubError | None = None
    until: datetime | None = None


class UpstreamVerdicts:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        cache: FileCache,
        files: VerifiedFiles,
        licenses: UpstreamLicenses,
        active_rules: ActiveRules,
        detection: HubDetection,
        poller: ListPoller,
    ) -> None:
        self._index = index
        self._cache = cache
        self._poller = poller
        self._upstream = upstream
        self._detection = detection
        self._files = files
        self._licenses = licenses
        self._active = active_rules
        self._memo = BlockedMemo()

    @property
    def rules(self) -> RuleSet:
        """The rules for this upstream's releases."""
        return self._active.for_repository(self._upstream.name)

    def is_denied(self, name: str, version: str) -> bool:
        """Whether a `deny` rule blocks a release. That verdict needs no entry."""
        rules = self.rules
        return bool(rules.rules) and rules.applicable(name, version).deny is not None

    def stand_in(self, package: wire.RegistryPackage) -> wire.RegistryRelease:
        """Return the release whose licenses stand in for unknown ones. The package must have one."""
        releases = package.releases[::-1]
        stable = (each for each in releases if is_stable(each.version))
        allowed = (
            e for e in chain(stable, releases) if not self.is_denied(package.name, e.version)
        )
        return next(allowed, releases[0])

    def dependencies(self, name: str, *, of_package: bool = False) -> list[str]:
        """Return the paths whose invalidation ends the verdict of a release, or of all releases.

        The entry's path also represents the package's stored facts and its part of the lists.
        """
        paths = [entry_path(name)] if self.rules.needs_facts else []
        return (
            [*paths, f"tarballs/{name}"] if of_package and self.rules.asks_for_licenses else paths
        )

    def _until(
        self, known: KnownPackage, cooldown: datetime | None, *, has_licenses: bool
    ) -> datetime | None:
        """`has_licenses` is false if a needed license is unknown, or came from the upstream's API."""
        is_settled = known.is_settled and not self._blocked_upstream(known)
        if not self.rules.rules or (is_settled and has_licenses):
            return cooldown
        soon = self._active.now() + PROVISIONAL_FOR
        return min(soon, cooldown or soon)

    def _blocked_upstream(self, known: KnownPackage) -> Set[str]:
        """Return the cached releases that an upstream hub now blocks, which hides their new facts."""
        if not self._detection.is_hub:
            return frozenset()
        return self._files.removals.contradicted_versions(known.name) & known.releases.keys()

    def with_advisories(self, package: wire.RegistryPackage) -> wire.RegistryPackage:
        """Add the imported advisories to an entry. Thread-safe."""
        with self._index.store.view() as view:
            package = replace(package, repository=self._upstream.name)
            return advisories.with_local_advisories(view, package)

    async def of_release(
        self,
        known: KnownPackage,
        version: str,
        *,
        rules: RuleSet | None = None,
        download: bool = True,
    ) -> ReleaseVerdict:
        """Evaluate one release with its own license. `rules` replaces the active ones."""
        rules, name, release = rules or self.rules, known.name, known.releases.get(version)
        package, error, has_licenses = None, None, True
        if release is not None and rules.needs_facts:
            package = known.flagged(version)
            if rules.asks_for_advisories:
                package = self.with_advisories(package)
            if rules.needs_licenses(name, version):
                has_licenses = release.licenses is not None
                try:
                    package = replace(package, licenses=await self._own(name, release, download))
                except HubError as failure:
                    error = failure
        verdict = evaluation.verdict(rules, name, version, package, self._active.now())
        if not verdict.refused and version in self._blocked_upstream(known):
            verdict = evaluation.verdict(rules, name, version, None, self._active.now())
        is_unknown = package is not None and package.licenses is None
        is_unchecked = is_unknown and _is_by_license(verdict)
        until = self._until(known, verdict.until, has_licenses=has_licenses)
        return ReleaseVerdict(verdict, is_unchecked, error if is_unchecked else None, until)

    async def _own(
        self, name: str, release: wire.RegistryRelease, download: bool, *, patient: bool = True
    ) -> Licenses:
        if download or release.licenses is not None:
            return await self._licenses.fetch(name, release, patient=patient)
        return (await self._licenses.cached(name, [release])).get(release.version)

    async def require_allowed(self, known: KnownPackage, version: str) -> ReleaseVerdict:
        """Raise RefusedByRule, or the upstream's or storage's error if it would become a 403."""
        found = await self.of_release(known, version)
        if found.error is not None:
            raise found.error
        self._active.enforce(known.name, version, found.verdict)
        return found

    async def of_package(self, known: KnownPackage, *, download: bool = True) -> PackageVerdicts:
        """Evaluate every release. At most the `stand_in`'s tarball is downloaded."""
        rules, package = self.rules, known.entry
        if package is None or not package.releases or not rules.rules:
            return PackageVerdicts({})
        if download and rules.asks_for_licenses:
            await self._request_license(known, self.stand_in(package).version)
        own: Mapping[str, Licenses] = {}
        fallback, error, guessed, read_from = None, None, frozenset[str](), None
        has_licenses = True
        if unknown := _without_licenses(rules, package):
            own = await self._licenses.in_use(known.name, unknown)
            unknown = [each for each in unknown if each.version not in own]
        if unknown:
            newest = self.stand_in(package)
            newest = replace(newest, licenses=own.get(newest.version, newest.licenses))
            has_licenses = newest.licenses is not None
            each_known = (own.get(one.version, one.licenses) for one in package.releases[::-1])
            other = next((each for each in each_known if each is not None), None)
            stored = self._newest_stored(package) if other is None else []
            try:
                # A slow new release must not hold up the builds of a cached one.
                patient = other is None and not stored
                fallback = await self._own(known.name, newest, download, patient=patient)
                read_from = None if fallback is None else newest.version
            except HubError as failure:
                error = failure
            if fallback is None and (error is not None or not download):
                read = await self._licenses.cached(known.name, stored)
                read_from, fallback = next(iter(read.items()), (None, other))
                # Another release's license is a final answer if no retry can do better.
                if fallback is None or not self._upstream.settings.offline:
                    guessed = frozenset(each.version for each in unknown)
        source = (known.revision, tuple(own.items()), fallback, read_from, self._active.changes)
        assumed = {e.version for e in unknown if fallback is not None and e.version != read_from}
        build = partial(self._evaluate, rules, replace(package, licenses=fallback), own, assumed)
        key = (known.name, download and rules.asks_for_licenses)
        blocked = await self._memo.get(key, source, self._active.now(), build)
        unchecked = frozenset(each for each in guessed if _is_by_license(blocked.get(each)))
        if outdated := self._blocked_upstream(known) - blocked.keys():
            blocked = dict(blocked)
            for version in sorted(outdated):
                verdict = evaluation.verdict(rules, known.name, version, None, self._active.now())
                if verdict.refused:
                    blocked[version] = verdict
        until = self._until(known, next_expiry(blocked), has_licenses=has_licenses)
        return PackageVerdicts(blocked, unchecked, error if unchecked else None, until)

    def _newest_stored(self, package: wire.RegistryPackage) -> list[wire.RegistryRelease]:
        """Return the release, if any, that replaces a stand-in whose tarball is unavailable."""
        name, releases = package.name, reversed(package.releases)
        stored = (each for each in releases if self._index.get(tarball_path(name, each.version)))
        return list(islice((each for each in stored if not self.is_denied(name, each.version)), 1))

    async def _request_license(self, known: KnownPackage, version: str) -> None:
        """An export must have the tarball that a license rule needs, even if it was read ahead.

        A requested tarball outlasts its removal, so one that may be removed stays unrequested.
        """
        files, name = self._files, known.name
        if not self.rules.needs_licenses(name, version) or files.removals.is_disputed(
            known, version
        ):
            return
        as_of, fresh = known.as_of, files.package.fresh
        is_fresh = as_of and fresh and self._cache.now() - as_of < fresh
        if is_fresh or await self._poller.confirmation(entry_path(name)):
            self._index.record_request(tarball_path(name, version))

    async def _evaluate(
        self,
        rules: RuleSet,
        package: wire.RegistryPackage,
        own: Mapping[str, Licenses],
        assumed: Set[str],
    ) -> Blocked:
        now = self._active.now()

        def evaluate() -> Blocked:
            releases = tuple(
                replace(each, licenses=own[each.version]) if each.version in own else each
                for each in package.releases
            )
            facts = replace(package, releases=releases)
            if rules.asks_for_advisories:
                facts = self.with_advisories(facts)
            blocked = evaluation.blocked(rules, facts, now)
            for version in assumed:
                if _is_by_license(blocked.get(version)):
                    blocked[version] = self._as_assumed(blocked[version], package.name, version)
            return blocked

        is_large = len(package.releases) > OFF_LOOP_RELEASES
        return await self._files.on_thread(evaluate) if is_large else evaluate()

    def _as_assumed(self, verdict: Verdict, name: str, version: str) -> Verdict:
        option = "" if self._upstream.name == PUBLIC else f" --upstream {self._upstream.name}"
        why = (
            f"{verdict.why}; that license is assumed from another release. To check this one, "
            f"an administrator can run `hexhub mirror add {name}@{version}{option}`"
        )
        return replace(verdict, why=why, is_assumed=True)


def stored_verdict(
    view: View,
    rules: RuleSet,
    name: str,
    version: str,
    package: wire.RegistryPackage | None,
    now: datetime,
) -> Verdict:
    """Evaluate a release without a running mirror. `package` has its flags and licenses."""
    if package is not None and rules.asks_for_advisories:
        package = advisories.with_local_advisories(view, package)
    return evaluation.verdict(rules, name, version, package, now)


def _without_licenses(rules: RuleSet, package: wire.RegistryPackage) -> list[wire.RegistryRelease]:
    """Return the releases whose own license is unknown, if any of them needs one."""
    if not rules.asks_for_licenses:
        return []
    unknown = [each for each in package.releases if each.licenses is None]
    is_needed = any(rules.needs_licenses(package.name, each.version) for each in unknown)
    return unknown if is_needed else []


def _is_by_license(verdict: Verdict | None) -> bool:
    rule = verdict.rule if verdict is not None and verdict.refused else None
    return rule is not None and rule.kind == license_rules.KIND
