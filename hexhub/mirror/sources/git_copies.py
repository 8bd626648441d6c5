"""Builds this node's bare copy of a stored Git repository. The directory is safe to delete.

`git http-backend` serves clients from this copy.
"""

from __future__ import annotations

import asyncio
import math
import shutil
import tempfile
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from cluster.files import replace_file, used_bytes
from hexhub.clock import Clock
from hexhub.errors import NotFound
from hexhub.mirror.sources import git_program
from hexhub.schema import SourceRepository
from hexhub.storage import open_referenced
from hexhub.storage.disk.disk_reserve import DiskReserve, Disposable, Purpose
from hexhub.storage.disk.local import readable_size

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.storage import Storage

UNUSED_FOR_S = 7 * 24 * 3600
IN_USE_S = 60
"""How long a copy is not evicted after a request has opened it."""
STAGING = "staging"


class LocalCopies:
    def __init__(
        self, folder: Path, store: Store, storage: Storage, reserve: DiskReserve, clock: Clock
    ) -> None:
        self._clock = clock
        self._folder = folder.absolute()
        self._store = store
        self._storage = storage
        self.reserve = reserve
        reserve.register(Disposable(self._evict, Purpose.COPY))
        self._pins = Counter[str]()
        self._locks = defaultdict[str, asyncio.Lock](asyncio.Lock)
        self._built: dict[str, tuple[object, ...]] = {}
        self._used_at = defaultdict[str, float](clock.monotonic)
        shutil.rmtree(self._folder / STAGING, ignore_errors=True)

    def current(self, row: SourceRepository) -> Path | None:
        """Return the copy if it matches the row."""
        self._used_at[row.id] = self._clock.monotonic()
        folder = self._folder / row.id
        is_built = self._built.get(row.id) == _content(row) and (folder / "HEAD").exists()
        return folder if is_built else None

    def files_of(self, row: SourceRepository) -> list[Path]:
        """Return the files of the copy that are also stored as objects."""
        folder = self._folder / row.id
        patterns = ("objects/pack/*.pack", "packed-refs", "shallow")
        return [file for pattern in patterns for file in folder.glob(pattern)]

    def require_readable(self, row: SourceRepository) -> None:
        """Raise OSError for an unreadable file. Git would fail only after the response's headers."""
        folder = self._folder / row.id
        with suppress(FileNotFoundError):  # a concurrent build replaces packfiles
            for file in (
                folder / "HEAD",
                folder / "packed-refs",
                *(folder / "objects/pack").iterdir(),
            ):
                readable_size(file)

    async def free_space(self) -> float:
        """Return the bytes that copies may still use."""
        await self.reserve.measure()
        return max(0, self.reserve.room(Purpose.COPY))

    @contextmanager
    def pinned(self, id: str) -> Iterator[None]:
        """Prevent the eviction of a copy, for work that may take longer than IN_USE_S."""
        self._pins[id] += 1
        try:
            yield
        finally:
            self._pins -= Counter([id])

    @asynccontextmanager
    async def staging(self) -> AsyncIterator[Path]:
        """Yield an empty repository that is deleted afterward."""

        def create() -> Path:
            (self._folder / STAGING).mkdir(parents=True, exist_ok=True)
            folder = Path(tempfile.mkdtemp(dir=self._folder / STAGING))
            git_program.create(folder)
            return folder

        folder = await asyncio.to_thread(create)
        try:
            yield folder
        finally:
            await asyncio.to_thread(shutil.rmtree, folder, ignore_errors=True)

    async def build(self, row: SourceRepository, indexed: dict[bytes, Path] | None = None) -> Path:
        """Bring the copy up to date. `indexed` has packfiles that this node has just fetched."""
        async with self._locks[row.id]:
            with self._store.view() as view:
                latest = view.get(SourceRepository, row.location)
            if latest is None or latest.id != row.id:
                raise NotFound("the repository was evicted")
            if (folder := self.current(latest)) is not None:
                return folder
            folder = self._folder / row.id
            self._built.pop(row.id, None)  # a deleted copy would look current while still empty
            present = await asyncio.to_thread(_prepare, folder)
            for checksum in latest.packs:
                if checksum.hex() not in present:
                    await self._add_pack(folder, checksum, (indexed or {}).get(checksum))
            files = {}
            for name, stored in (("shallow", latest.shallow), ("packed-refs", latest.refs)):
                if stored is not None:
                    files[name] = await (await open_referenced(self._storage, stored)).read()
            await asyncio.to_thread(_activate, folder, latest, files)
            self._built[row.id] = _content(latest)
            return folder

    async def _add_pack(self, folder: Path, checksum: bytes, indexed: Path | None) -> None:
        if indexed is not None:
            await asyncio.to_thread(_move_pack, indexed, folder, checksum)
            return
        blob = await open_referenced(self._storage, checksum)
        async with self.reserve.claim(blob.size, Purpose.COPY), self.staging() as staging:
            pack = staging / "copy.pack"
            with await asyncio.to_thread(pack.open, "wb") as file:
                async for chunk in blob.chunks(0, blob.size):
                    await asyncio.to_thread(file.write, chunk)
            await git_program.run(staging, "index-pack", str(pack))
            await asyncio.to_thread(_move_pack, pack, folder, checksum)

    async def delete_unused(self, stored: set[str]) -> None:
        """Delete the copies that were unused for a week, or whose IDs are not `stored`."""
        for folder in await asyncio.to_thread(lambda: list(self._folder.glob("*"))):
            id = folder.name
            idle_s = self._clock.monotonic() - self._used_at[id]
            # A repository may have been added since `stored` was read.
            if id != STAGING and idle_s > (UNUSED_FOR_S if id in stored else IN_USE_S):
                await self._delete(id)
                del self._used_at[id]
                if id not in stored:
                    del self._locks[id]

    async def _evict(self, size: int) -> None:
        """Delete this many bytes of the least recently used copies that nothing is using."""
        ids = await asyncio.to_thread(lambda: {each.name for each in self._folder.glob("*")})
        for id in sorted(ids - {STAGING}, key=self._idle_s, reverse=True):
            used = await asyncio.to_thread(used_bytes, self._folder / id)
            # A build that holds the lock may be waiting for this eviction.
            if self._idle_s(id) > IN_USE_S and not self._pins[id] and not self._locks[id].locked():
                await self._delete(id)
                if (size := size - used) <= 0:
                    return

    def _idle_s(self, id: str) -> float:
        return self._clock.monotonic() - self._used_at.get(id, -math.inf)

    async def _delete(self, id: str) -> None:
        async with self._locks[id]:
            self._built.pop(id, None)
            await asyncio.to_thread(shutil.rmtree, self._folder / id, ignore_errors=True)


def _content(row: SourceRepository) -> tuple[object, ...]:
    return row.refs, row.head, row.packs


def _prepare(folder: Path) -> set[str]:
    """Create the copy if necessary, and return the checksums of its packfiles."""
    git_program.create(folder)
    return {each.stem.removeprefix("pack-") for each in folder.glob("objects/pack/*.idx")}


def _move_pack(pack: Path, folder: Path, checksum: bytes) -> None:
    for suffix in (".pack", ".idx"):  # git uses a packfile once it has an index
        pack.with_suffix(suffix).replace(folder / f"objects/pack/pack-{checksum.hex()}{suffix}")


def _activate(folder: Path, row: SourceRepository, files: dict[str, bytes]) -> None:
    for name, content in files.items():
        replace_file(folder / name, content, is_durable=False)
    replace_file(folder / "HEAD", f"ref: {row.head}\n".encode(), is_durable=False)
    needed = {f"pack-{each.hex()}" for each in row.packs}
    for file in sorted(folder.glob("objects/pack/*")):
        if file.stem not in needed:
            file.unlink()
