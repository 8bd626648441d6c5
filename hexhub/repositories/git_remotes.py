"""The commit IDs and Git packfiles of releases, from the node's cache of unpacked archives.

Everything is keyed by tarball checksum, so nothing needs invalidation. Callers check access.
"""

from __future__ import annotations

import asyncio
import hashlib
import struct
from collections.abc import AsyncIterator, Iterator, Sequence

from cachetools import LRUCache

from hexhub.errors import NotFound, TooLarge, Unavailable
from hexhub.schema import Release
from hexhub.storage.unpacked import Pack, PackCache
from hexhub.storage.unpacked.archives import GIT_HEAD

COMMITS_MAX = 50_000
OBJECTS_MAX = 500_000
"""Limit for one fetch, which holds the IDs of its objects in memory."""
CONCURRENCY = 4
CHUNK_SIZE = 256 * 1024


class GitRemotes:
    """Methods raise Unavailable if a tarball cannot be loaded, and never return a partial result."""

    def __init__(self, unpacked: PackCache) -> None:
        self._unpacked = unpacked
        self._commits: LRUCache[bytes, str] = LRUCache(COMMITS_MAX)
        self._loading = asyncio.Semaphore(CONCURRENCY)

    async def commits(self, releases: Sequence[Release]) -> dict[str, Release]:
        """Return the releases by commit ID, in order. An invalid tarball has no commit."""
        ids = {each.outer_checksum: self._commits.get(each.outer_checksum) for each in releases}
        missing = [checksum for checksum, id in ids.items() if id is None]
        for start in range(0, len(missing), CONCURRENCY):
            batch = missing[start : start + CONCURRENCY]
            ids.update(zip(batch, await asyncio.gather(*map(self._commit, batch)), strict=True))
        return {id: each for each in releases if (id := ids[each.outer_checksum])}

    async def _commit(self, checksum: bytes) -> str | None:
        try:
            pack = await self._open(checksum)
        except NotFound:
            return None
        id = (await asyncio.to_thread(pack.read, pack.entries[GIT_HEAD])).decode()
        self._commits[checksum] = id
        return id

    async def _open(self, checksum: bytes) -> Pack:
        try:
            async with self._loading:  # bounds the tarballs in memory across requests
                return await self._unpacked.get("git", checksum)
        except OSError as error:
            raise Unavailable(f"cannot build the Git objects: {error.strerror}") from error

    async def packfile(self, releases: Sequence[Release]) -> AsyncIterator[bytes]:
        """Build the objects of the releases, then return a stream of them. Raises TooLarge."""
        ids: set[str] = set()
        for each in releases:
            ids.update((await self._open(each.outer_checksum)).entries)
            ids.remove(GIT_HEAD)
            if len(ids) > OBJECTS_MAX:
                raise TooLarge(f"a fetch has at most {OBJECTS_MAX:,} objects: fetch fewer releases")
            await asyncio.sleep(0)
        return self._stream(releases, ids)

    async def _stream(self, releases: Sequence[Release], unsent: set[str]) -> AsyncIterator[bytes]:
        header = struct.pack(">4sII", b"PACK", 2, len(unsent))
        digest = hashlib.sha1(header, usedforsecurity=False)

        def read(parts: Iterator[bytes]) -> bytes:
            chunk = bytearray()
            while len(chunk) < CHUNK_SIZE and (part := next(parts, b"")):
                chunk += part
            digest.update(chunk)
            return bytes(chunk)

        yield header
        for each in releases:
            parts = _take_unsent(await self._open(each.outer_checksum), unsent)
            while chunk := await asyncio.to_thread(read, parts):
                yield chunk
                if len(chunk) < CHUNK_SIZE:
                    break
        yield digest.digest()


def _take_unsent(pack: Pack, unsent: set[str]) -> Iterator[bytes]:
    for id, entry in pack.entries.items():
        if id in unsent:
            unsent.remove(id)
            yield from pack.raw_chunks(entry, CHUNK_SIZE)
