"""Finds the licenses of upstream releases.

The signed registry has no licenses, and hex.pm's API allows only 100 requests a minute and knows
only the newest release's. They are read from tarballs, which are verified and not rate-limited.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import Any, TypeAlias

import msgspec
from cachetools import LRUCache

from hexhub.errors import BadUpstreamResponse, HubError, Malformed, NotFound
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.formats.licenses.license_terms import LENGTH_MAX
from hexhub.formats.packages import tarball
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.resource_path import entry_path, tarball_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.schema import CachedFile, ReleaseLicenses

Licenses: TypeAlias = tuple[str, ...] | None
"""None if they could not be determined."""

REMEMBERED_MAX = 20_000


class _Meta(msgspec.Struct):
    licenses: list[Any] | None = None


class _Document(msgspec.Struct):
    meta: _Meta | None = None


class UpstreamLicenses:
    def __init__(
        self, index: CacheIndex, cache: FileCache, files: VerifiedFiles, names: PrivateNames
    ) -> None:
        self._index = index
        self._cache = cache
        self._files = files
        self._names = names
        self._parsed: LRUCache[bytes, Licenses] = LRUCache(REMEMBERED_MAX)
        self.downloaded: LRUCache[str, bool] = LRUCache(REMEMBERED_MAX)
        """Tarballs that were fetched for their license. Their first download is no cache hit."""

    async def fetch(
        self, name: str, release: wire.RegistryRelease, *, patient: bool = True
    ) -> Licenses:
        """Return a release's licenses, downloading its tarball if needed. Raises HubError.

        The API is the fallback for a missing or invalid tarball. Only a `patient` caller waits
        longer for a slow download.
        """
        found = release.licenses
        if found is None:
            cache, path = self._cache, tarball_path(name, release.version)
            policy = self._files.tarball if patient else replace(self._files.tarball, slow_wait_s=0)
            # A use would retain a tarball that was read ahead, without a check for its removal.
            find = cache.look_up if self._index.get(path) else cache.get
            with suppress(NotFound, BadUpstreamResponse):
                copy, found = await cache.read(
                    lambda: find(path, policy), lambda copy: self.read(copy.row)
                )
                self._record(name, release, copy.row, found)
                if copy.state == "miss":
                    self.downloaded[path] = True
        return found if found is not None else await self.from_api(name)

    async def cached(self, name: str, releases: list[wire.RegistryRelease]) -> dict[str, Licenses]:
        """Return the licenses of those releases whose tarballs are cached and readable."""
        found = dict[str, Licenses]()
        with suppress(HubError):  # one failure of the storage predicts the others
            for release in releases:
                row = self._index.get(tarball_path(name, release.version))
                if row is not None and (licenses := await self.read(row)) is not None:
                    found[release.version] = licenses
                    self._record(name, release, row, licenses)
        return found

    async def in_use(self, name: str, releases: list[wire.RegistryRelease]) -> dict[str, Licenses]:
        """Like `cached`, without the tarballs that only a complete mirror has. They can be 1,000."""
        rows = self._index.all_tarballs(name)
        with self._index.store.view() as view:
            uses = self._index.uses_among(view, list(rows.values()))
        used = {
            version
            for version, row in rows.items()
            if not (row.is_fill or row.is_transferred) or row.path in uses
        }
        return await self.cached(name, [each for each in releases if each.version in used])

    def _record(
        self, name: str, release: wire.RegistryRelease, row: CachedFile, declared: Licenses
    ) -> None:
        """Store the result, so that it outlasts the tarball and other nodes do not need it."""
        if declared is None or row.checksum != release.outer_checksum:
            return
        if len(declared) > LENGTH_MAX or sum(map(len, declared)) > LENGTH_MAX:
            declared = (" ".join(declared)[: LENGTH_MAX + 1].ljust(LENGTH_MAX + 1),)  # same verdict
        store, now = self._files.facts.store, self._cache.now()
        licenses = ReleaseLicenses(checksum=row.checksum, declared=declared, read_at=now)
        store.put([msgspec.structs.replace(store.blank(name, release.version), licenses=licenses)])

    async def from_api(self, name: str) -> Licenses:
        """Return the licenses in the upstream's API. Raises the mirror's errors, except NotFound."""
        path = entry_path(name)
        try:
            await self._names.require_requestable(name)
            copy = await self._cache.get(f"api/{path}", self._files.document)
        except NotFound:
            return None
        return await self.read(copy.row)

    async def read(self, row: CachedFile) -> Licenses:
        """Return the licenses in a cached tarball or API response. Raises Unavailable."""
        if row.checksum not in self._parsed:
            parse = _in_document if row.path.startswith("api/") else licenses_in_tarball
            body = await self._files.read(row)
            self._parsed[row.checksum] = await self._files.on_thread(lambda: parse(body))
        return self._parsed[row.checksum]


def _in_document(body: bytes) -> Licenses:
    try:
        meta = msgspec.json.decode(body, type=_Document).meta
    except DECODE_ERRORS:
        return None
    return _texts(meta.licenses) if meta is not None else None


def licenses_in_tarball(body: bytes) -> Licenses:
    """Return the licenses that a tarball declares; None if it is malformed."""
    try:
        return _texts(tarball.read_metadata(body).metadata.get("licenses"))
    except Malformed:
        return None


def _texts(given: object) -> tuple[str, ...]:
    if isinstance(given, str):
        return (given,)
    return tuple(str(each) for each in given) if isinstance(given, list) else ()
