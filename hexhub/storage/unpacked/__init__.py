"""A node-local, size-limited disk cache of unpacked archives, rebuilt on demand.

Each archive becomes one pack file, named after the archive's checksum. Untrusted file names are
never used as paths on disk. Entries are compressed individually, so a docs page costs one `pread`.
The least recently opened packs are evicted first. Without free space, packs stay in memory.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Literal, TypeAlias, get_args

from cachetools import LRUCache

from hexhub.errors import Malformed, NotFound, StorageFull, Unavailable
from hexhub.runtime.shielding import shield
from hexhub.runtime.single_flight import SingleFlight
from hexhub.storage import Storage
from hexhub.storage.caches.memory import SmallBlobs
from hexhub.storage.damage import Damaged
from hexhub.storage.disk.disk_errors import translate_write_error
from hexhub.storage.disk.disk_reserve import DiskReserve, Disposable, Purpose
from hexhub.storage.unpacked import archives
from hexhub.storage.unpacked.pack import File, Pack, PackedFile

Kind: TypeAlias = Literal["docs", "package", "git"]

SIZE_MAX = 2 * 1000**3
"""Disk space for packs; the least recently opened are deleted first."""
IN_MEMORY_MAX = 64 << 20
"""Memory for the packs that the disk has no room for."""
OPEN_MAX = 128
MAX_WAIT_S = 60.0
"""How long a request waits. Unpacking continues after a timeout, so that a retry can succeed."""
REFUSED_MAX = 1_000
MANY_FILES = 1_000
"""Archives with more files are unpacked at publish time, so that the first request is fast."""
GIT_LOADS_MAX = 4
"""Tarballs in memory for Git, where one request can need hundreds."""
LOADS_MAX = 8
"""Other archives in memory."""
BUILDS_MAX = 2
"""Packs in memory that have yet to be written."""

_READERS = {
    "docs": archives.docs_files,
    "package": archives.package_files,
    "git": archives.git_files,
}

__all__ = ["MANY_FILES", "MAX_WAIT_S", "File", "Kind", "Pack", "PackCache", "PackedFile"]


class PackCache:
    """Caches docs archives, package contents and Git objects as packs, built on first use."""

    def __init__(
        self,
        storage: Storage,
        small: SmallBlobs,
        folder: Path,
        threads: ThreadPoolExecutor,
        reserve: DiskReserve | None = None,
    ) -> None:
        self._storage = storage
        self._small = small
        self._folder = folder
        self._threads = threads
        self.reserve = reserve or DiskReserve()
        self.reserve.register(Disposable(self._evict, Purpose.CACHE, lambda: self._size))
        self._size = 0
        """The bytes on disk, as of the last eviction and the writes since."""
        self._is_measured = False
        self._evicting = asyncio.Lock()
        self._in_memory: LRUCache[tuple[Kind, bytes], Pack] = LRUCache(
            IN_MEMORY_MAX, lambda pack: min(pack.size, IN_MEMORY_MAX)
        )
        self._open: LRUCache[tuple[Kind, bytes], Pack] = LRUCache(OPEN_MAX)
        self._unpacking = SingleFlight[Pack]()
        self._refused: LRUCache[tuple[Kind, bytes], str] = LRUCache(REFUSED_MAX)
        """Errors of invalid archives. They are cached because archives are immutable."""
        self._loads = asyncio.Semaphore(LOADS_MAX)
        self._builds = asyncio.Semaphore(BUILDS_MAX)
        self._git_loads = asyncio.Semaphore(GIT_LOADS_MAX)
        self._git_build = asyncio.Lock()
        """Git builds use one thread, so that docs and cached packs do not queue behind them."""

    async def get(self, kind: Kind, checksum: bytes, *, max_wait_s: float = MAX_WAIT_S) -> Pack:
        """Return the pack of an archive, unpacking it if necessary.

        Raises NotFound if the archive is missing or invalid, and Unavailable after `max_wait_s`.
        """
        pack = self._open.get((kind, checksum)) or self._in_memory.get((kind, checksum))
        if pack is not None:
            return pack
        if problem := self._refused.get((kind, checksum)):
            raise NotFound(problem)
        try:
            async with asyncio.timeout(max_wait_s):
                return await shield(self.start_unpacking(kind, checksum))
        except TimeoutError:
            raise Unavailable("The files are still being unpacked.") from None

    def start_unpacking(self, kind: Kind, checksum: bytes) -> asyncio.Task[Pack]:
        """Start unpacking an archive in the background. Concurrent callers share one task."""
        return self._unpacking.start((kind, checksum), lambda: self._open_or_unpack(kind, checksum))

    async def _open_or_unpack(self, kind: Kind, checksum: bytes) -> Pack:
        loop, key = asyncio.get_running_loop(), (kind, checksum)
        with contextlib.suppress(OSError, Malformed):
            pack = await loop.run_in_executor(self._threads, _reopen, self._path(*key))
            self._open[key] = pack
            return pack
        unlimited = contextlib.nullcontext()
        try:
            async with self._git_loads if kind == "git" else self._loads:
                # A small upstream file is cached in memory before it is written to storage.
                archive = self._small.get(checksum)
                if archive is None:
                    archive = await (await self._small.open(self._storage, checksum)).read()
                async with self._git_build if kind == "git" else unlimited, self._builds:
                    pack = await loop.run_in_executor(
                        self._threads, _build, kind, archive, checksum
                    )
                    return await self._store(key, pack)
        except Malformed as error:
            problem = self._refused[key] = f"This archive cannot be read: {error}"
            raise NotFound(problem) from error

    async def _store(self, key: tuple[Kind, bytes], pack: Pack) -> Pack:
        try:
            async with self.reserve.claim(pack.size, Purpose.COPY):
                saved = await asyncio.to_thread(_save, pack, self._path(*key))
        except StorageFull:
            pass
        else:
            self._open[key] = saved
            self._size += saved.size
            await self.trim()  # which can evict this pack too
        return self._open.get(key) or self._in_memory.setdefault(key, pack)

    async def trim(self) -> None:
        """Enforce the size limit, which leaves half of the room to backups and other programs."""
        if not self._is_measured:
            await self._evict(0)
        limit = int(min(SIZE_MAX, max(0, self.reserve.room(Purpose.COPY)) / 2))
        if self._size > limit:
            # Eviction lists the whole cache, and one Git fetch can write hundreds of small packs.
            await self._evict(self._size - limit + limit // 100)

    async def _evict(self, size: int) -> None:
        """Delete this many bytes of the least recently opened packs."""
        async with self._evicting:
            before, self._is_measured = self._size, True
            deleted, remaining = await asyncio.to_thread(_delete_oldest, self._folder, size)
            self._size = max(0, self._size - before + remaining)
            for key in [key for key in self._open if self._path(*key) in deleted]:
                del self._open[key]  # an open file still uses its space

    async def erase(self, *checksums: bytes) -> None:
        """Delete the packs of these archives, if they exist."""
        keys = [(kind, checksum) for checksum in checksums for kind in get_args(Kind)]
        for key in keys:
            self._open.pop(key, None)
            self._in_memory.pop(key, None)

        def delete() -> None:
            for key in keys:
                self._path(*key).unlink(missing_ok=True)

        await asyncio.to_thread(delete)
        self._is_measured = False

    def _path(self, kind: Kind, checksum: bytes) -> Path:
        return self._folder / kind / f"{checksum.hex()}.pack"

    def close(self) -> None:
        """Close every pack."""
        for task in self._unpacking.tasks():
            task.cancel()
        self._open.clear()
        self._in_memory.clear()

    def clear(self) -> None:
        """Delete all packs. They are rebuilt on demand."""
        self._open.clear()
        self._in_memory.clear()
        self._size = 0
        shutil.rmtree(self._folder, ignore_errors=True)


def _build(kind: Kind, archive: bytes, checksum: bytes) -> Pack:
    # A damaged read must not be cached as an invalid release, or as another commit.
    if kind == "git" and hashlib.sha256(archive).digest() != checksum:
        raise Damaged("a tarball is damaged in the storage of this node")
    return Pack.build(_READERS[kind](archive))


def _save(pack: Pack, path: Path) -> Pack:
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        return pack.save(path)
    except OSError as error:
        if isinstance(full := translate_write_error(error), StorageFull):
            raise full from error
        raise


def _delete_oldest(folder: Path, excess: int) -> tuple[set[Path], int]:
    """Delete `excess` bytes of packs. Returns their paths, and the size of the remaining packs."""
    packs = []
    for path in folder.glob("*/*.pack"):
        with contextlib.suppress(FileNotFoundError):
            status = path.stat()
            packs.append((status.st_mtime, status.st_size, path))
    deleted, remaining = set(), 0
    for _, size, path in sorted(packs):
        if excess > 0:
            path.unlink(missing_ok=True)
            deleted.add(path)
            excess -= size
        else:
            remaining += size
    return deleted, remaining


def _reopen(path: Path) -> Pack:
    pack = Pack.open(path)
    os.utime(path)
    return pack
