"""The merged repository: hosted and upstream packages, all signed by this hub as `hexpm`.

A package never mixes releases from both sources. Tarballs are unchanged, so lock files stay valid.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import TypeVar

from cachetools import LRUCache

from hexhub.derived.single_flight import SingleFlight
from hexhub.domain.operations.upstreams import UPSTREAMS_MAX
from hexhub.domain.rules import license_rules, package_sources
from hexhub.domain.rules.release_rules import ALLOWED, Verdict
from hexhub.errors import HubError
from hexhub.formats import registry as wire
from hexhub.mirror import offline
from hexhub.mirror.file_cache import CacheResult
from hexhub.mirror.list_entries import ListEntries
from hexhub.mirror.mirror import Mirror
from hexhub.repositories import SignedResource, blocked_releases, signing
from hexhub.repositories.blocked_releases import Blocked, BlockedMemo
from hexhub.repositories.hosted import OFF_LOOP_RELEASES, HostedRegistry
from hexhub.repositories.registry_key import RegistryKey
from hexhub.repositories.signing import Signed, SignedMemo
from hexhub.schema import PUBLIC

T = TypeVar("T")

MEMO_MAX = 5000


@dataclass(frozen=True, slots=True)
class MergedFile:
    """A merged registry file. `copy` is its upstream source, or None if there is none."""

    signed: SignedResource
    copy: CacheResult | None


class MergedRepository:
    """`own` is None for a named upstream, which is only re-signed."""

    def __init__(self, own: HostedRegistry | None, mirror: Mirror, key: RegistryKey) -> None:
        self._own = own
        self._name = mirror.upstream.name
        self._mirror = mirror
        self._key = key
        self._memo = SignedMemo[str](MEMO_MAX)
        self._signing = SingleFlight[Signed]()
        self._blocked = BlockedMemo()

    async def package(self, name: str) -> MergedFile:
        """Return an upstream package, filtered and re-signed. Raises NotFound, RefusedByRule."""
        copy, package = await self._mirror.package(name, trust_lists=True)
        path = f"packages/{name}"
        now = self._mirror.now()
        if self._mirror.rules.asks_for_licenses:
            package = await self._mirror.licenses.require(package)
        offered = await self._mirror.offline.installable(name)
        source = (
            copy.row.checksum,
            copy.row.retained,
            offered,
            self._mirror.active_rules.changes,
            package.licenses,
            self._key.public.fingerprint,
        )
        made = self._memo.get(path, source, now)
        if made is None:
            made = await self._signing.run(
                (path, source), lambda: self._sign(copy, package, offered, source, now)
            )
        return MergedFile(made.resource, copy if offered is None else offline.short_lived(copy))

    async def _sign(
        self,
        copy: CacheResult,
        package: wire.RegistryPackage,
        offered: frozenset[str] | None,
        source: tuple[object, ...],
        now: datetime,
    ) -> Signed:
        rules = self._mirror.rules

        def remove_blocked() -> signing.Filtered:
            facts = self._mirror.active_rules.with_advisories(self._name, rules, package)
            return signing.remove_blocked(package, rules, now, facts)

        left = await self._run(package, remove_blocked)
        releases = [
            one for one in left.package.releases if offered is None or one.version in offered
        ]
        if len(releases) == len(package.releases) and copy.row.retained is None:
            # Reuse the upstream's payload to preserve unknown fields.
            payload = await self._mirror.verified.payload(copy.row)
        else:
            filtered = replace(package, releases=tuple(releases))
            payload = await self._run(filtered, partial(wire.encode_package, filtered))
        signed = Signed(source, left.until, signing.sign(payload, self._key.private))
        return self._memo.put(copy.row.path, signed)

    async def _run(self, package: wire.RegistryPackage, work: Callable[[], T]) -> T:
        """Run work that grows with a package's releases, off the event loop if there are many."""
        large = len(package.releases) > OFF_LOOP_RELEASES
        return await self._mirror.verified.on_thread(work) if large else work()

    async def blocked(self, package: wire.RegistryPackage) -> Blocked:
        """Return the releases of an upstream entry that `package` omits, with their reasons."""
        mirror = self._mirror
        if not mirror.rules.rules and not mirror.upstream.settings.offline:
            return {}
        unchecked = False
        if mirror.rules.asks_for_licenses:
            try:
                package = await mirror.licenses.require(package)
            except HubError:
                # Clients get the upstream's error, not a 403, and can download cached tarballs.
                package = await mirror.licenses.attach_cached(package)
                unchecked = package.licenses is None
        offered = await mirror.offline.installable(package.name)
        source = (package, offered, unchecked, mirror.active_rules.changes)
        build = partial(self._evaluate, package, offered, unchecked=unchecked)
        return await self._blocked.get(package.name, source, mirror.now(), build)

    async def cached_blocked(self, name: str) -> tuple[Sequence[str], Blocked]:
        """Return a package's versions and those that rules block, without an upstream request.

        Both are empty if the cache does not have enough data to decide.
        """
        mirror = self._mirror
        package = await mirror.releases.cached_entry(name) if mirror.rules.rules else None
        if package is not None and mirror.rules.asks_for_licenses:
            package = await mirror.licenses.attach_cached(package)
            package = package if package.licenses is not None else None
        if package is None:
            return [], {}
        source, build = (
            (package, mirror.active_rules.changes),
            partial(self._evaluate, package, None),
        )
        blocked = await self._blocked.get((name, "cached"), source, mirror.now(), build)
        return [each.version for each in reversed(package.releases)], blocked

    async def _evaluate(
        self,
        package: wire.RegistryPackage,
        offered: frozenset[str] | None,
        *,
        unchecked: bool = False,
    ) -> Blocked:
        """Evaluate every release. `unchecked` means that the licenses could not be fetched."""
        mirror = self._mirror
        rules, now = mirror.rules, mirror.now()

        def evaluate() -> dict[str, Verdict]:
            facts = mirror.active_rules.with_advisories(self._name, rules, package)
            found = blocked_releases.evaluate(package, rules, now, facts)
            for version, verdict in found.items():
                if unchecked and verdict.rule and verdict.rule.kind == license_rules.KIND:
                    found[version] = blocked_releases.LICENSE_UNAVAILABLE
            return found

        blocked = await self._run(package, evaluate)
        if offered is None:
            return blocked
        cached = mirror.copies.tarballs(package.name)
        for version in {each.version for each in package.releases} - offered:
            if version in cached:
                blocked.setdefault(version, blocked_releases.DEPENDENCY_NOT_CACHED)
            elif version not in blocked or blocked[version].until:
                # The end of a cooldown would not make this release installable.
                blocked[version] = blocked_releases.NOT_CACHED
        return blocked

    async def cached_verdict(self, name: str, version: str) -> Verdict:
        """Evaluate the rules for one release from cached files, without an upstream request."""
        mirror = self._mirror
        package = await mirror.releases.cached_entry(name)
        if package is None and mirror.rules.needs_facts:
            return ALLOWED  # a download would fetch the entry first, so the result is unknown
        if package is not None:
            if mirror.rules.needs_licenses(name, version):
                package = await mirror.licenses.attach_cached(package)
            alone = tuple(each for each in package.releases if each.version == version)
            package = replace(package, releases=alone)
            package = mirror.active_rules.with_advisories(self._name, mirror.rules, package)
        return mirror.rules.evaluate(name, version, package, mirror.now())

    async def list(self, path: str) -> MergedFile:
        """Return merged `names` or `versions`; only hosted packages if the mirror has no list."""
        try:
            copy, entries = await self._mirror.verified.entries(path, patient=False)
        except HubError:
            if self._own is None:
                raise
            return MergedFile(await self._own.get(PUBLIC, path), None)
        source = (
            copy.row.checksum,
            self._mirror.active_rules.changes,
            self._mirror.names.changes,
            self._mirror.offline.revision,
            self._own.state(PUBLIC) if self._own else self._key.public.fingerprint,
        )
        made = self._memo.get(path, source, self._mirror.now())
        if made is None:
            made = await self._signing.run(
                (path, source), lambda: self._merge(path, entries, source)
            )
        return MergedFile(made.resource, copy)

    async def _merge(self, path: str, entries: ListEntries, source: tuple[object, ...]) -> Signed:
        entries = await self._mirror.offline.filter_index(path, entries)
        ours = await self._own.entries(PUBLIC, path) if self._own else {}
        hidden = self._mirror.names.withheld_among(entries)
        with self._mirror.copies.store.view() as view:
            yields = package_sources.yielded(view)
        rules = self._mirror.rules
        kept = {name: entry for name, entry in ours.items() if name not in yields}

        def build() -> SignedResource:
            merged = entries.to_dict()
            for name in hidden:
                merged.pop(name, None)
            if rules.rules:
                merged = rules.filter_index(path, merged)
            merged |= kept
            payload = wire.join((merged[name] for name in sorted(merged)), self._name)
            return signing.sign(payload, self._key.private)

        resource = await self._mirror.verified.on_thread(build)
        return self._memo.put(path, Signed(source, None, resource))


class ResignedRepositories:
    """The named upstreams as this hub signs them. Hex verifies organizations with the hub's key."""

    def __init__(self, key: RegistryKey) -> None:
        self._key = key
        self._open: LRUCache[str, tuple[Mirror, MergedRepository]] = LRUCache(UPSTREAMS_MAX)

    def of(self, mirror: Mirror) -> MergedRepository:
        """Return the repository of a named upstream's current mirror."""
        name = mirror.upstream.name
        if name not in self._open or self._open[name][0] is not mirror:
            self._open[name] = (mirror, MergedRepository(None, mirror, self._key))
        return self._open[name][1]
