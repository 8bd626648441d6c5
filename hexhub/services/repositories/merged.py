"""The merged repository: hosted and upstream packages, all signed by this hub as `hexpm`.

A package never mixes releases from both sources. Tarballs are unchanged, so lock files stay valid.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial

from cachetools import LRUCache

from hexhub.domain.catalog import advisories
from hexhub.domain.catalog.merged_advisories import add_imported
from hexhub.domain.operations.upstreams import UPSTREAMS_MAX
from hexhub.domain.rules import package_sources, upstream_names
from hexhub.domain.rules.known_package import KnownPackage
from hexhub.domain.rules.release_rules import Blocked
from hexhub.errors import HubError, Malformed
from hexhub.formats.repository import partial_marks, registry as wire
from hexhub.mirror.cache.policies import CacheResult
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.releases import offline
from hexhub.mirror.signatures.list_entries import ListEntries
from hexhub.runtime.single_flight import SingleFlight
from hexhub.schema import PUBLIC
from hexhub.services.repositories import SignedResource, list_filter, signing
from hexhub.services.repositories.blocked_releases import (
    DEPENDENCY_NOT_CACHED,
    LICENSE_UNAVAILABLE,
    NOT_CACHED,
)
from hexhub.services.repositories.hosted import OFF_LOOP_RELEASES, HostedRegistry
from hexhub.services.repositories.registry_key import RegistryKey
from hexhub.services.repositories.signing import Signed, SignedMemo

MEMO_MAX = 5000
NO_ENTRIES = ListEntries(wire.join((), PUBLIC))


@dataclass(frozen=True, slots=True)
class MergedFile:
    """A merged registry file. `copy` is its upstream source, or None if there is none."""

    signed: SignedResource
    copy: CacheResult | None
    blocked: Blocked | None = None


class MergedRepository:
    """`own` is None for a named upstream, which is only re-signed."""

    def __init__(self, own: HostedRegistry | None, mirror: Mirror, key: RegistryKey) -> None:
        self._own = own
        self._name = mirror.upstream.name
        self._mirror = mirror
        self._key = key
        self._memo = SignedMemo[str](MEMO_MAX)
        self._signing = SingleFlight[Signed]()

    async def package(self, name: str) -> MergedFile:
        """Return an upstream package, filtered and re-signed. Raises NotFound, RefusedByRule."""
        mirror = self._mirror
        copy, known = await mirror.releases.package(name, trust_lists=True)
        verdicts = await mirror.verdicts.of_package(known)
        if verdicts.error is not None:
            raise verdicts.error
        offered = await mirror.offline.installable(name)
        fingerprint, imported = self._key.public.fingerprint, mirror.active_rules.changes
        source = (known.revision, tuple(verdicts.blocked), offered, fingerprint, imported)
        cached = self._memo.get(copy.row.path, source, mirror.now())
        if cached is None:
            sign = partial(self._sign, copy, known, verdicts.blocked, offered, source)
            cached = await self._signing.run((copy.row.path, source), sign)
        if verdicts.until is not None:
            copy = replace(copy, deadline=verdicts.until)
        copy = copy if offered is None else offline.short_lived(copy)
        return MergedFile(cached.resource, copy, verdicts.blocked)

    async def _sign(
        self,
        copy: CacheResult,
        known: KnownPackage,
        blocked: Blocked,
        offered: frozenset[str] | None,
        source: tuple[object, ...],
    ) -> Signed:
        files, package = self._mirror.verified, known.entry
        assert package is not None
        with self._mirror.store.view() as view:
            rows = advisories.of_package(view, self._name, package.name.lower())
        if rows:
            package = await files.on_thread(partial(add_imported, package, self._name, rows))
        left = signing.remove_blocked(package, blocked).releases
        releases = tuple(each for each in left if offered is None or each.version in offered)
        if (
            len(releases) == len(package.releases)
            and package is known.entry
            and not known.is_amended
        ):
            # Reuse the upstream's payload to preserve unknown fields.
            payload = await files.payload(copy.row)
        else:
            encode = partial(wire.encode_package, replace(package, releases=releases))
            is_large = len(releases) > OFF_LOOP_RELEASES
            payload = await files.on_thread(encode) if is_large else encode()
        if offered is not None or partial_marks.is_partial(package):
            payload = partial_marks.mark_package(payload)
        signed = Signed(source, signing.sign(payload, self._key.private))
        return self._memo.put(copy.row.path, signed)

    async def blocked(self, known: KnownPackage) -> Blocked:
        """Return the releases of an upstream entry that `package` omits, with their reasons."""
        mirror = self._mirror
        verdicts = await mirror.verdicts.of_package(known)
        offered = await mirror.offline.installable(known.name)
        # Clients get the upstream's error for an unchecked license, not a 403.
        blocked = {**verdicts.blocked, **dict.fromkeys(verdicts.unchecked, LICENSE_UNAVAILABLE)}
        if offered is None:
            return blocked
        cached = mirror.cached.servable_tarballs(known.name)
        for version in known.releases.keys() - offered:
            if version in cached:
                blocked.setdefault(version, DEPENDENCY_NOT_CACHED)
            elif version not in blocked or blocked[version].until:
                # The end of a cooldown would not make this release installable.
                blocked[version] = NOT_CACHED
        return blocked

    async def list(self, path: str) -> MergedFile:
        """Return merged `names` or `versions`; only hosted packages if the mirror has no list."""
        copy: CacheResult | None
        try:
            copy, entries = await self._mirror.verified.entries(path, patient=False)
        except HubError:
            if self._own is None:
                raise
            copy, entries = None, NO_ENTRIES
        is_offline = self._mirror.upstream.settings.offline
        is_partial = copy is None or copy.failed or is_offline or entries.is_partial
        source = (
            copy and copy.row.checksum,
            is_partial,
            self._mirror.active_rules.changes,
            self._mirror.names.changes,
            self._mirror.offline.revision,
            self._own.state(PUBLIC) if self._own else self._key.public.fingerprint,
        )
        cached = self._memo.get(path, source, self._mirror.now())
        if cached is None:
            cached = await self._signing.run(
                (path, source), lambda: self._merge(path, entries, source, is_partial=is_partial)
            )
        return MergedFile(cached.resource, copy)

    async def _merge(
        self, path: str, entries: ListEntries, source: tuple[object, ...], *, is_partial: bool
    ) -> Signed:
        entries = await self._mirror.offline.filter_index(path, entries)
        ours = await self._own.entries(PUBLIC, path) if self._own else {}
        hidden = self._mirror.names.withheld_among(entries)
        with self._mirror.store.view() as view:
            yields = package_sources.yielded(view)
        rules = self._mirror.rules
        retained = {name: entry for name, entry in ours.items() if name not in yields}

        def build() -> SignedResource:
            merged = entries.to_dict()
            for name in hidden:
                merged.pop(name, None)
            merged = list_filter.remove_denied(rules, path, merged)
            if path == "names" and self._own:
                with self._mirror.store.view() as view:
                    _raise_dates(merged, upstream_names.last_hosted_dates(view, yields))
            merged |= retained
            payload = wire.join((merged[name] for name in sorted(merged)), self._name)
            mark = partial_marks.LIST_MARK if is_partial else b""
            return signing.sign(mark + payload, self._key.private)

        resource = await self._mirror.verified.on_thread(build)
        return self._memo.put(path, Signed(source, resource))


def _raise_dates(entries: dict[str, bytes], dates: Iterable[tuple[str, datetime]]) -> None:
    """Date entries of `names` no earlier than `dates`. A branch rejects a date that decreases."""
    for name, date in dates:
        if name in entries:
            with suppress(Malformed):
                entry = wire.decode_names_chunk(entries[name])
                if entry.updated_at is None or entry.updated_at < date:
                    entries[name] = wire.names_chunk(wire.NamesEntry(name, date))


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
