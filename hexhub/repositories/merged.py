"""The merged repository: hosted and upstream packages, all signed by this hub as `hexpm`.

A package never mixes releases from both sources. Tarballs are unchanged, so lock files stay valid.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING

from hexhub.derived.single_flight import SingleFlight
from hexhub.domain.rules import upstream_names
from hexhub.errors import HubError
from hexhub.formats import registry as wire
from hexhub.mirror import offline
from hexhub.mirror.file_cache import CacheResult
from hexhub.mirror.list_entries import ListEntries
from hexhub.mirror.mirror import Mirror
from hexhub.repositories import SignedResource, signing
from hexhub.repositories.hosted import HostedRegistry
from hexhub.repositories.registry_key import RegistryKey
from hexhub.repositories.signing import Signed, SignedMemo
from hexhub.schema import PUBLIC

if TYPE_CHECKING:
    from cluster import Store

MEMO_MAX = 5000


@dataclass(frozen=True, slots=True)
class MergedFile:
    """A merged registry file. `copy` is its upstream source, or None if there is none."""

    signed: SignedResource
    copy: CacheResult | None


class MergedRepository:
    def __init__(self, own: HostedRegistry, mirror: Mirror, store: Store, key: RegistryKey) -> None:
        self._own = own
        self._mirror = mirror
        self._store = store
        self._key = key
        self._memo = SignedMemo[str](MEMO_MAX)
        self._signing = SingleFlight[Signed]()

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
        facts = self._mirror.active_rules.with_advisories(PUBLIC, package)
        left = signing.remove_blocked(package, self._mirror.rules, now, facts)
        releases = [
            one for one in left.package.releases if offered is None or one.version in offered
        ]
        if len(releases) == len(package.releases):
            # Reuse the upstream's payload to preserve unknown fields.
            payload = await self._mirror.verified.payload(copy.row)
        else:
            payload = wire.encode_package(replace(package, releases=tuple(releases)))
        signed = Signed(source, left.until, signing.sign(payload, self._key.private))
        return self._memo.put(copy.row.path, signed)

    async def list(self, path: str) -> MergedFile:
        """Return merged `names` or `versions`; only hosted packages if the mirror has no list."""
        try:
            copy, entries = await self._mirror.verified.entries(path, patient=False)
        except HubError:
            return MergedFile(await self._own.get(PUBLIC, path), None)
        source = (
            copy.row.checksum,
            self._mirror.active_rules.changes,
            self._mirror.names_changes,
            self._mirror.offline.revision,
            self._own.state(PUBLIC),
        )
        made = self._memo.get(path, source, self._mirror.now())
        if made is None:
            made = await self._signing.run(
                (path, source), lambda: self._merge(path, entries, source)
            )
        return MergedFile(made.resource, copy)

    async def _merge(self, path: str, entries: ListEntries, source: tuple[object, ...]) -> Signed:
        entries = await self._mirror.offline.filter_index(path, entries)
        ours = await self._own.entries(PUBLIC, path)
        with self._store.view() as view:
            hidden = upstream_names.withheld_among(view, entries, self._mirror.own_names)
        yields = self._mirror.preferred
        rules = self._mirror.rules
        kept = {name: entry for name, entry in ours.items() if name not in yields}

        def build() -> SignedResource:
            merged = entries.to_dict()
            for name in hidden:
                merged.pop(name, None)
            if rules.rules:
                merged = rules.filter_index(path, merged)
            merged |= kept
            payload = wire.join((merged[name] for name in sorted(merged)), PUBLIC)
            return signing.sign(payload, self._key.private)

        resource = await self._mirror.verified.on_thread(build)
        return self._memo.put(path, Signed(source, None, resource))
