"""Evaluates the rules for the cached releases of a stopped node, without a write or a download."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cache, partial

from cachetools import LRUCache

from cluster import View
from hexhub.domain.operations import cached_files
from hexhub.domain.rules import known_package, release_rules
from hexhub.domain.rules.known_package import EntryEvidence, KnownPackage, ListEvidence
from hexhub.domain.rules.release_rules import Verdict
from hexhub.errors import CannotStart, HubError, NotFound
from hexhub.formats.configuration.rule_names import display_name
from hexhub.formats.repository.resource_path import entry_path, tarball_path
from hexhub.mirror.registry import legacy_flags
from hexhub.mirror.registry.fact_store import stored_records
from hexhub.mirror.releases.upstream_licenses import licenses_in_tarball
from hexhub.mirror.releases.verdicts import stored_verdict
from hexhub.mirror.signatures import verification
from hexhub.mirror.signatures.list_entries import ListEntries
from hexhub.mirror.signatures.signed_lists import versions_entry
from hexhub.mirror.signatures.trust import (
    Trust,
)
from hexhub.mirror.upstream_trust import UpstreamTrust
from hexhub.schema import PUBLIC, CachedFile, CachedFileUse, NamedUpstream

TIME_LIMIT_S = 60.0
"""The node is stopped meanwhile."""
PACKAGES_IN_MEMORY = 500

ReadObject = Callable[[bytes], Awaitable[bytes]]
LoadTrust = Callable[[], Trust]
"""Called on first use: a key file may be readable only by the running service."""


@dataclass(frozen=True, slots=True)
class CachedRelease:
    repository: str
    package: str
    version: str
    last_used: datetime
    rule: str | None = None
    reason: str | None = None


@dataclass
class Preview:
    """Both lists start with the most recently used release."""

    blocked: list[CachedRelease] = field(default_factory=list)
    unchecked: list[CachedRelease] = field(default_factory=list)


async def preview(
    view: View, read: ReadObject, trust: UpstreamTrust, now: datetime, *, has_public: bool
) -> Preview:
    """Evaluate every upstream's cache."""
    loaders: dict[str, LoadTrust] = {PUBLIC: trust.of_public} if has_public else {}
    loaders |= {row.name: partial(trust.of_named, row) for row in view.scan(NamedUpstream)}
    caches = {name: _StoredCache(view, read, name, load) for name, load in loaders.items()}
    pending = [each for name in {PUBLIC, *caches} for each in _releases_with_rules(view, name)]
    pending.sort(key=lambda release: release.last_used)
    result = Preview()
    with suppress(TimeoutError):
        async with asyncio.timeout(TIME_LIMIT_S):
            while pending:
                await asyncio.sleep(0)  # lets the timeout fire
                release = pending[-1]
                if release.repository not in caches:
                    reason = "the mirror is disabled in this command's settings"
                    result.unchecked.append(replace(pending.pop(), reason=reason))
                    continue
                try:
                    verdict = await caches[release.repository].verdict(release, now)
                except (HubError, CannotStart, OSError):
                    reason = "its registry entry or license cannot be read and verified here"
                    result.unchecked.append(replace(release, reason=reason))
                else:
                    if verdict.refused and verdict.rule is not None:
                        rule = display_name(verdict.rule.id)
                        result.blocked.append(replace(release, rule=rule, reason=verdict.why))
                pending.pop()
    reason = f"the preview stops after {TIME_LIMIT_S:.0f} s"
    result.unchecked += [replace(release, reason=reason) for release in reversed(pending)]
    return result


def _releases_with_rules(view: View, upstream: str) -> Iterator[CachedRelease]:
    if not release_rules.for_repository(view, upstream).rules:
        return
    for row in cached_files.scan(view, upstream, "tarballs/"):
        folder, _, file = row.path.partition("/")
        if folder != "tarballs":
            return
        if row.is_fill or cached_files.is_unrequested(view, row):
            continue
        name, _, version = file.removesuffix(".tar").partition("-")
        use = view.get(CachedFileUse, cached_files.row_key(upstream, row.path))
        yield CachedRelease(upstream, name, version, use.used_at if use else row.fetched_at)


class _StoredCache:
    """One upstream's rules and cached files."""

    def __init__(self, view: View, read: ReadObject, upstream: str, trust: LoadTrust) -> None:
        self._view = view
        self._read = read
        self._upstream = upstream
        self._trust = cache(trust)
        self._rules = release_rules.for_repository(view, upstream)
        self._versions: ListEntries | None = None
        self._packages: LRUCache[str, KnownPackage] = LRUCache(PACKAGES_IN_MEMORY)

    async def verdict(self, cached: CachedRelease, now: datetime) -> Verdict:
        """Raises HubError or OSError if evidence is missing, which a running node could fetch."""
        name, version, rules, facts = cached.package, cached.version, self._rules, None
        if rules.applicable(name, version).automatic:
            if version in self._row(entry_path(name)).contradicted:
                raise NotFound  # the verdict depends on whether the upstream is a hub
            known = await self._package(name)
            if (release := known.releases.get(version)) is not None:
                licenses = release.licenses
                if licenses is None and rules.needs_licenses(name, version):
                    tarball = self._row(tarball_path(name, version))
                    if (
                        licenses := licenses_in_tarball(await self._read(tarball.checksum))
                    ) is None:
                        raise NotFound
                facts = replace(
                    known.flagged(version), repository=self._upstream, licenses=licenses
                )
        return stored_verdict(self._view, rules, name, version, facts, now)

    async def _package(self, name: str) -> KnownPackage:
        if name not in self._packages:
            row = self._row(entry_path(name))
            at = row.validated_at or row.fetched_at
            package = verification.verify_package(await self._payload(row), name, self._upstream)
            entry = EntryEvidence(package, row.checksum, at, at)
            records = stored_records(self._view, self._upstream, name)
            legacy = legacy_flags.decode(records, row, at)
            facts = known_package.observe(records, [entry], await self._listed(name), legacy)
            self._packages[name] = known_package.build(records, facts, entry)
        return self._packages[name]

    async def _listed(self, name: str) -> ListEvidence | None:
        try:
            row = self._row("versions")
        except NotFound:
            return None
        if self._versions is None:
            self._versions = ListEntries(await self._payload(row))
        entry = versions_entry(self._versions, name)
        return ListEvidence(entry, row.fetched_at, row.fetched_at, self._versions.is_partial)

    async def _payload(self, row: CachedFile) -> bytes:
        return self._trust().read(row, await self._read(row.checksum))

    def _row(self, path: str) -> CachedFile:
        row = self._view.get(CachedFile, cached_files.row_key(self._upstream, path))
        if row is None:
            raise NotFound
        return row
