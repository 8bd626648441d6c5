"""A node-local, size-limited disk cache of unpacked archives, rebuilt on demand.

Each archive becomes one pack file, named after the archive's checksum. Untrusted file names are
never used as paths on disk. Entries are compressed individually, so a docs page costs one `pread`.
The least recently opened packs are evicted first.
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

from hexhub.errors import Malformed, NotFound, Unavailable
from hexhub.runtime.shielding import shield
from hexhub.runtime.single_flight import SingleFlight
from hexhub.storage import Storage
from hexhub.storage.caches.memory import SmallBlobs
from hexhub.storage.damage import Damaged
from hexhub.storage.unpacked import archives
from hexhub.storage.unpacked.pack import File, Pack, PackedFile

Kind: TypeAlias = Literal["docs", "package", "git"]

SIZE_MAX = 2 * 1000**3
"""Disk space for packs; the least recently opened are deleted first."""
OPEN_MAX = 128
MAX_WAIT_S = 60.0
"""How long a request waits. Unpacking continues after a timeout, so that a retry can succeed."""
REFUSED_MAX = 1_000
MANY_FILES = 1_000
"""Archives with more files are unpacked at publish time, so that the first request is fast."""
GIT_LOADS_MAX = 4
"""Tarballs in memory for Git, where one request can need hundreds."""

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
        *,
        size_max: int = SIZE_MAX,
    ) -> None:
        self._storage = storage
        self._small = small
        self._folder = folder
        self._threads = threads
        self._size_max = size_max
        self._written = size_max
        """Bytes written since the last eviction. The first write triggers one."""
        self._open: LRUCache[tuple[Kind, bytes], Pack] = LRUCache(OPEN_MAX)
        self._unpacking = SingleFlight[Pack]()
        self._refused: LRUCache[tuple[Kind, bytes], str] = LRUCache(REFUSED_MAX)
        """Errors of invalid archives. They are cached because archives are immutable."""
        self._git_loads = asyncio.Semaphore(GIT_LOADS_MAX)
        self._git_build = asyncio.Lock()
        """Git builds use one thread, so that docs and cached packs do not queue behind them."""

    async def get(self, kind: Kind, checksum: bytes, *, max_wait_s: float = MAX_WAIT_S) -> Pack:
        """Return the pack of an archive, unpacking it if necessary.

        Raises NotFound if the archive is missing or invalid, and Unavailable after `max_wait_s`.
        """
        pack = self._open.get((kind, checksum))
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
        return self._unpacking.start((kind, checksum), lambda: self._open_and_cache(kind, checksum))

    async def _open_and_cache(self, kind: Kind, checksum: bytes) -> Pack:
        pack = await self._open_or_unpack(kind, checksum)
        self._open[kind, checksum] = pack
        return pack

    async def _open_or_unpack(self, kind: Kind, checksum: bytes) -> Pack:
        loop = asyncio.get_running_loop()
        path = self._path(kind, checksum)
        try:
            return await loop.run_in_executor(self._threads, _reopen, path)
        except (OSError, Malformed):
            pass
        unlimited = contextlib.nullcontext()
        try:
            async with self._git_loads if kind == "git" else unlimited:
                # A small upstream file is cached in memory before it is written to storage.
                archive = self._small.get(checksum)
                if archive is None:
                    archive = await (await self._small.open(self._storage, checksum)).read()
                async with self._git_build if kind == "git" else unlimited:
                    return await loop.run_in_executor(
                        self._threads, self._unpack, kind, archive, path
                    )
        except Malformed as error:
            problem = self._refused[kind, checksum] = f"This archive cannot be read: {error}"
            raise NotFound(problem) from error

    def _unpack(self, kind: Kind, archive: bytes, path: Path) -> Pack:
        path.parent.mkdir(parents=True, exist_ok=True)
        # A damaged read must not be cached as an invalid release, or as another commit.
        if kind == "git" and hashlib.sha256(archive).hexdigest() != path.stem:
            raise Damaged("a tarball is damaged in the storage of this node")
        pack = Pack.write(path, _READERS[kind](archive))
        # Eviction lists the whole cache, and one Git fetch can write hundreds of small packs.
        self._written += pack.disk_size
        if self._written >= self._size_max // 1000:
            self._written = 0
            self._evict()
        return pack

    def _evict(self) -> None:
        """Delete the least recently opened packs until the rest fit."""
        packs = []
        for path in self._folder.glob("*/*.pack"):
            with contextlib.suppress(FileNotFoundError):
                status = path.stat()
                packs.append((status.st_mtime, status.st_size, path))
        excess = sum(size for _, size, _ in packs) - self._size_max
        for _, size, path in sorted(packs)[:-1]:
            if excess <= 0:
                return
            path.unlink(missing_ok=True)
            excess -= size

    async def erase(self, *checksums: bytes) -> None:
        """Delete the packs of these archives, if they exist."""
        keys = [(kind, checksum) for checksum in checksums for kind in get_args(Kind)]
        for key in keys:
            self._open.pop(key, None)

        def delete() -> None:
            for key in keys:
                self._path(*key).unlink(missing_ok=True)

        await asyncio.to_thread(delete)

    def _path(self, kind: Kind, checksum: bytes) -> Path:
        return self._folder / kind / f"{checksum.hex()}.pack"

    def close(self) -> None:
        """Close every pack."""
        for task in self._unpacking.tasks():
            task.cancel()
        self._open.clear()

    def clear(self) -> None:
        """Delete all packs. They are rebuilt on demand."""
        self._open.clear()
        shutil.rmtree(self._folder, ignore_errors=True)


def _reopen(path: Path) -> Pack:
    pack = Pack.open(path)
    os.utime(path)
    return pack
