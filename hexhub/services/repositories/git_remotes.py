"""The commit IDs and Git packfiles of releases, from the node's cache of unpacked archives.

Everything is keyed by tarball checksum, so nothing needs invalidation. Callers check access.

A tarball's objects are encoded on a thread (`formats/git/git_objects.py`) into a pack in
`storage/unpacked/`, which a removal erases. A fetch streams the cached entries without deltas or
duplicates.
"""

from __future__ import annotations

import asyncio
import hashlib
import struct
from array import array
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import dataclass
from weakref import WeakValueDictionary

from cachetools import LRUCache

from hexhub.errors import NotFound, TooLarge, Unavailable
from hexhub.schema import Release
from hexhub.storage.damage import Damaged
from hexhub.storage.unpacked import GIT_LOADS_MAX, MAX_WAIT_S, Pack, PackCache
from hexhub.storage.unpacked.archives import GIT_HEAD

COMMITS_MAX = 50_000
OBJECTS_MAX = 500_000
"""Limit for one fetch, which holds the IDs of its objects in memory while it selects them."""
CHUNK_SIZE = 256 * 1024


@dataclass(frozen=True, slots=True)
class Commits:
    """Releases by commit ID, and those whose ID is unknown because their tarball is damaged."""

    releases: dict[str, Release]
    damaged: list[Release]

    def require_complete(self) -> None:
        """Raise Damaged if a commit that is not listed may exist nonetheless."""
        if self.damaged:
            release = self.damaged[0]
            raise Damaged(
                f"the tarball of {release.package} {release.version} is missing or damaged; "
                "ask an administrator to run `hexhub storage verify`"
            )


class GitRemotes:
    """During a storage failure, methods raise instead of returning a partial result."""

    def __init__(self, unpacked: PackCache) -> None:
        self._unpacked = unpacked
        self._commits: LRUCache[bytes, str] = LRUCache(COMMITS_MAX)
        self._selecting: WeakValueDictionary[tuple[str, str], asyncio.Lock] = WeakValueDictionary()

    async def commits(self, releases: Sequence[Release]) -> Commits:
        """Return the releases by commit ID, in order. An invalid tarball has no commit."""
        ids = {each.outer_checksum: self._commits.get(each.outer_checksum) for each in releases}
        missing = [checksum for checksum, id in ids.items() if id is None]
        damaged = set()

        async def load(checksum: bytes) -> None:
            try:
                ids[checksum] = await self._commit(checksum)
            except Damaged:
                damaged.add(checksum)

        # Small batches let other packages take turns in the build queue.
        for start in range(0, len(missing), GIT_LOADS_MAX):
            await asyncio.gather(*map(load, missing[start : start + GIT_LOADS_MAX]))
        return Commits(
            {id: each for each in releases if (id := ids[each.outer_checksum])},
            [each for each in releases if each.outer_checksum in damaged],
        )

    def checksums(self) -> list[bytes]:
        """Return the checksums of the tarballs whose commit ID is cached."""
        return list(self._commits)

    def discard(self, checksum: bytes) -> None:
        """Evict the commit ID of a tarball, if it is cached."""
        self._commits.pop(checksum, None)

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
            return await self._unpacked.get("git", checksum)
        except Damaged:
            self.discard(checksum)  # so that the next ref list omits the release
            raise

    async def packfile(self, releases: Sequence[Release]) -> AsyncIterator[bytes]:
        """Build the objects of one package's releases, then stream them. Raises TooLarge."""
        # Fetches of a package take turns, so that only one of them holds its IDs in memory.
        package = releases[0].repository, releases[0].package
        turn = self._selecting.setdefault(package, asyncio.Lock())
        try:
            async with asyncio.timeout(MAX_WAIT_S), turn:
                return self._stream(await self._select(releases))
        except TimeoutError:
            raise Unavailable("the Git objects are not ready yet; retry shortly") from None

    async def _select(self, releases: Sequence[Release]) -> dict[bytes, Sequence[int]]:
        """Return the positions of the objects to send, by tarball checksum."""
        seen: set[str] = set()
        selected = {}
        for each in releases:
            pack = await self._open(each.outer_checksum)
            selected[each.outer_checksum] = await asyncio.to_thread(_select_unseen, pack, seen)
            if len(seen) > OBJECTS_MAX:
                raise TooLarge(f"a fetch has at most {OBJECTS_MAX:,} objects: fetch fewer releases")
        return selected

    async def _stream(self, selected: dict[bytes, Sequence[int]]) -> AsyncIterator[bytes]:
        header = struct.pack(">4sII", b"PACK", 2, sum(map(len, selected.values())))
        digest = hashlib.sha1(header, usedforsecurity=False)

        def read(parts: Iterator[bytes]) -> bytes:
            chunk = bytearray()
            while len(chunk) < CHUNK_SIZE and (part := next(parts, b"")):
                chunk += part
            digest.update(chunk)
            return bytes(chunk)

        yield header
        for checksum, positions in selected.items():
            parts = _read_objects(await self._open(checksum), positions)
            while chunk := await asyncio.to_thread(read, parts):
                yield chunk
                if len(chunk) < CHUNK_SIZE:
                    break
        yield digest.digest()


def _select_unseen(pack: Pack, seen: set[str]) -> Sequence[int]:
    """Entries are sorted by ID, so their positions stay valid if the pack is rebuilt."""
    unseen = {id: at for at, id in enumerate(pack.entries) if id not in seen and id != GIT_HEAD}
    seen.update(unseen)
    return array("I", unseen.values())


def _read_objects(pack: Pack, positions: Sequence[int]) -> Iterator[bytes]:
    entries = list(pack.entries.values())
    for at in positions:
        yield from pack.raw_chunks(entries[at], CHUNK_SIZE)
