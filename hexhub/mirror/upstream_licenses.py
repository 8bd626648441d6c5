"""Finds the licenses of upstream packages for license rules.

The signed registry has no licenses, and hex.pm's API allows only 100 requests a minute. They are
read from the newest stable release's tarball, which is verified and not rate-limited.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import msgspec
from cachetools import LRUCache

from hexhub.domain.rules import license_rules
from hexhub.errors import BadUpstreamResponse, HubError, Malformed, NotFound
from hexhub.formats import registry as wire, tarball
from hexhub.formats.version import is_stable
from hexhub.schema import CachedFile

if TYPE_CHECKING:
    from hexhub.derived.active_rules import ActiveRules
    from hexhub.mirror.file_cache import CacheResult
    from hexhub.mirror.upstream import Upstream
    from hexhub.mirror.verified_files import VerifiedFiles

REMEMBERED_MAX = 20_000


class _Meta(msgspec.Struct):
    licenses: list[Any] | None = None


class _Document(msgspec.Struct):
    meta: _Meta | None = None


class UpstreamLicenses:
    def __init__(
        self,
        upstream: Upstream,
        files: VerifiedFiles,
        rules: ActiveRules,
        fetch_document: Callable[[str, str], Awaitable[CacheResult]],
    ) -> None:
        self._upstream = upstream
        self._files = files
        self._rules = rules
        self._fetch_document = fetch_document
        self._known: LRUCache[bytes, tuple[str, ...] | None] = LRUCache(REMEMBERED_MAX)

    async def attach(
        self, package: wire.RegistryPackage, version: str | None = None
    ) -> wire.RegistryPackage:
        """The package with its licenses, for a report. They are None if they cannot be read."""
        try:
            return replace(package, licenses=await self._of_newest(package))
        except HubError:
            return replace(package, licenses=await self._of_cached(package, version))

    async def attach_cached(self, package: wire.RegistryPackage) -> wire.RegistryPackage:
        """The package with the licenses of its newest cached tarball, without a request."""
        return replace(package, licenses=await self._of_cached(package, None))

    async def require(
        self, package: wire.RegistryPackage, version: str | None = None
    ) -> wire.RegistryPackage:
        """The package with the licenses that rules need to serve one release, or to list all.

        Raises the upstream's or the storage's error if that failure would otherwise become a 403.
        """
        rules, name = self._rules.for_repository(self._upstream.name), package.name
        versions = [version] if version else [each.version for each in package.releases]
        affected = next((each for each in versions if rules.needs_licenses(name, each)), None)
        if affected is None:
            return package
        try:
            return replace(package, licenses=await self._of_newest(package))
        except HubError:
            package = replace(package, licenses=await self._of_cached(package, version))
            # Another release's license is a final answer only if no retry can do better.
            final = package.licenses is not None and (
                version is not None or self._upstream.settings.offline
            )
            rule = rules.evaluate(name, affected, package, self._rules.now()).rule
            if not final and rule is not None and rule.kind == license_rules.KIND:
                raise
            return package

    async def from_api(self, name: str) -> tuple[str, ...] | None:
        """The licenses in the upstream's API. Raises the mirror's errors, except NotFound."""
        try:
            copy = await self._fetch_document(name, f"packages/{name}")
        except NotFound:
            return None
        return await self._read(copy.row, _in_document)

    async def _of_newest(self, package: wire.RegistryPackage) -> tuple[str, ...] | None:
        if not package.releases:
            return None
        stable = (each for each in reversed(package.releases) if is_stable(each.version))
        newest = next(stable, package.releases[-1])
        found = self._known.get(newest.outer_checksum or b"")  # outlives the tarball's eviction
        if found is None:
            cache, path = self._files.cache, f"tarballs/{package.name}-{newest.version}.tar"
            with suppress(NotFound, BadUpstreamResponse):
                _, found = await cache.read(
                    lambda: cache.get(path, self._files.tarball),
                    lambda copy: self._read(copy.row, licenses_in_tarball),
                )
        return found if found is not None else await self.from_api(package.name)

    async def _of_cached(
        self, package: wire.RegistryPackage, version: str | None
    ) -> tuple[str, ...] | None:
        """The licenses in this version's cached tarball or, without one given, in the newest."""
        for each in [version] if version else [one.version for one in reversed(package.releases)]:
            row = self._files.index.get(f"tarballs/{package.name}-{each}.tar")
            if row is not None:
                with suppress(HubError):
                    return await self._read(row, licenses_in_tarball)
        return None

    async def _read(
        self, row: CachedFile, parse: Callable[[bytes], tuple[str, ...] | None]
    ) -> tuple[str, ...] | None:
        if row.checksum not in self._known:
            body = await self._files.read(row)
            self._known[row.checksum] = await self._files.on_thread(lambda: parse(body))
        return self._known[row.checksum]


def _in_document(body: bytes) -> tuple[str, ...] | None:
    try:
        meta = msgspec.json.decode(body, type=_Document).meta
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return None
    return _texts(meta.licenses) if meta is not None else None


def licenses_in_tarball(body: bytes) -> tuple[str, ...] | None:
    """Return the licenses that a tarball declares; None if it is malformed."""
    try:
        return _texts(tarball.read_metadata(body).metadata.get("licenses"))
    except Malformed:
        return None


def _texts(given: object) -> tuple[str, ...]:
    if isinstance(given, str):
        return (given,)
    return tuple(str(each) for each in given) if isinstance(given, list) else ()
