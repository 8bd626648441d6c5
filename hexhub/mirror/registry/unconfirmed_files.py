"""Confirms the cached registry files that have no signer, or a revoked one.

They are still served, because a routine replacement of a key also ends in a revocation, and an
offline hub could not replace them. Most have a valid signature in their stored bytes.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from itertools import islice

from hexhub.errors import BadUpstreamResponse, HubError
from hexhub.formats.repository.resource_path import KEY_LISTS
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.rejections import LISTS
from hexhub.mirror.cache.totals import ENTRIES, CacheTotals
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.registry.signed_files import SignedFiles
from hexhub.runtime.task_runner import for_each
from hexhub.schema import CachedFile
from hexhub.storage.damage import Damaged

BATCH = 200
CONCURRENCY = 2


class UnconfirmedFiles:
    def __init__(
        self,
        index: CacheIndex,
        cache: FileCache,
        files: SignedFiles,
        names: PrivateNames,
        totals: CacheTotals,
    ) -> None:
        self._index = index
        self._cache = cache
        self._files = files
        self._names = names
        self._totals = totals
        self._trust = cache.trust
        self._failed: set[bytes] = set()
        """The checksums of the files that the current lists do not verify."""
        if (updates := self._trust.updates) is not None:
            updates.watchers.append(self._failed.clear)
            updates.read_cached = self._read_cached_lists

    async def signers(self) -> dict[str, str | None]:
        """Return the revoked signer of each such file, if it has one, by path."""
        trust, groups = self._trust, await self._totals.groups(ENTRIES)
        # Entries that were admitted alike share a sample, so no row is read.
        samples = {id(row): row for each in groups.values() if (row := each.admitted_like)}
        unconfirmed = {key for key, row in samples.items() if self._is_unconfirmed(row)}
        names = [name for name, each in groups.items() if id(each.admitted_like) in unconfirmed]
        found = {
            row.path: row.signer
            for row in map(self._index.get, LISTS)
            if row is not None and not trust.is_confirmed(row)
        }
        for start in range(0, len(names), BATCH):
            await asyncio.sleep(0)
            withheld = self._names.withheld_among(batch := names[start : start + BATCH])
            for name in batch:
                if name not in withheld:  # it is neither served nor requested
                    found[ENTRIES + name] = samples[id(groups[name].admitted_like)].signer
        return found

    def _is_unconfirmed(self, row: CachedFile) -> bool:
        return self._trust.accepts(row) and not self._trust.is_confirmed(row)

    async def confirm_all(self) -> list[str]:
        """Try the stored bytes of every such file, and return the paths that need a download."""
        chain = self._trust.chain
        if chain is not None and chain.lists is not None and chain.is_migrated:
            await chain.save()
            for path in filter(self._index.get_any, KEY_LISTS):
                self._index.drop(path)  # no member reads these files any longer
        paths, remaining = iter(await self.signers()), list[str]()

        async def confirm(path: str) -> None:
            if (row := self._index.get_any(path)) is not None and not await self.confirm(row):
                remaining.append(path)

        while batch := list(islice(paths, BATCH)):
            if chain is not None and chain.lists is None:
                await chain.update()
            await for_each(batch, confirm, CONCURRENCY)
            if not await self._index.flush():
                break
        return remaining

    async def confirm(self, row: CachedFile) -> bool:
        """Verify a file's stored bytes, record its signer, and return whether it is confirmed."""
        trust, lists = self._trust, self._trust.lists
        current = self._index.get_any(row.path)
        if current is not None and current.checksum == row.checksum and trust.is_confirmed(current):
            return True
        if row.checksum in self._failed or (trust.chain is not None and lists is None):
            return False
        try:
            body = await self._files.read(row)
            verified = await asyncio.to_thread(trust.verify_stored, row.path, lambda: body)
        except (BadUpstreamResponse, Damaged):
            if trust.lists is lists:
                self._failed.add(row.checksum)
            return False
        except HubError:
            return False
        return trust.is_confirmed(self._cache.storer.record_signer(row, verified))

    async def _read_cached_lists(self) -> list[bytes]:
        rows = list(filter(None, map(self._index.get_any, KEY_LISTS)))
        with suppress(HubError):
            if len(rows) == len(KEY_LISTS):
                return [await self._files.read(row) for row in rows]
        return []
