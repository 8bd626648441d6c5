"""Local disk storage. Objects are stored at `ab/abcd…` by hex checksum.

Opening a file verifies it, unless it was verified before and its metadata is unchanged.

Writes are durable before they return. A small object is journaled first (`group_commit.py`). A
larger file is synced and renamed into place, and then its directory is synced.

Twelve threads sync larger files. Concurrent syncs raise disk throughput, but more threads bring no
gain.
"""

from __future__ import annotations

import asyncio
import errno
import hashlib
import os
import re
import secrets
import shutil
import threading
import time
from collections import OrderedDict
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import ParamSpec, Protocol, TypeVar

from cluster import DataInUse
from cluster.files import sync_directory
from hexhub.errors import NotFound
from hexhub.storage import Spooled
from hexhub.storage.damage import Damage, Damaged as Damaged
from hexhub.storage.disk import marker_files
from hexhub.storage.disk.disk_errors import is_unreadable, translate_write_error
from hexhub.storage.disk.disk_reserve import DiskReserve, cache_purpose
from hexhub.storage.disk.group_commit import OBJECT_MAX, GroupCommit
from hexhub.storage.disk.write_check import WriteCheck
from hexhub.storage.guard import Guard

P = ParamSpec("P")
T = TypeVar("T")

CHUNK = 1 << 20
OBJECT_NAME = re.compile(r"[0-9a-f]{64}")
MARKERS = ".hexhub"
"""The directory or key prefix of the ownership markers."""
PARTIAL = ".partial"
"""Suffix of an object that is being copied from another file system."""
ARRIVING = ".arriving"
"""Suffix of a small object that is being written."""
OWN_FILE = re.compile(
    rf"({OBJECT_NAME.pattern})(?:(?:-[0-9a-f]{{16}})?(?:\{PARTIAL}|\{ARRIVING}))?"
)
"""An object or its temporary file. Before 0.5.0, that name had no random part."""
FREE_BYTES_MIN = 1 << 20
VERIFIED_MAX = 100_000
"""How many checksums are remembered as verified by this process."""
RECENT_MAX = 2000
"""How many stored objects are remembered. A row references its object within seconds."""


class _Run(Protocol):
    async def __call__(self, work: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T: ...


class LocalBlob:
    def __init__(self, path: Path, size: int, run: _Run) -> None:
        self.path: Path | None = path
        self._file = path
        self.size = size
        self._run = run

    async def read(self) -> bytes:
        """Read the whole object into memory. Use only for small objects."""
        return await self._run(self._file.read_bytes)

    async def chunks(self, start: int, end: int) -> AsyncIterator[bytes]:
        """Stream the bytes in [start, end). Raises Damaged if the file is truncated."""
        descriptor = await self._run(os.open, self._file, os.O_RDONLY)
        try:
            while start < end:
                piece = await self._run(os.pread, descriptor, min(CHUNK, end - start), start)
                if not piece:
                    raise Damaged(f"{self._file.name} ended early")
                start += len(piece)
                yield piece
        finally:
            os.close(descriptor)


class StoredBlob(LocalBlob):
    """An object in a storage directory. Its file may have decayed since its verification."""

    def __init__(self, path: Path, size: int, run: _Run, checksum: bytes, damage: Damage) -> None:
        super().__init__(path, size, run)
        self._checksum = checksum
        self.damage = damage
        """The damage of that directory, which may be a cache."""

    async def read(self) -> bytes:
        """Read and verify the whole object: a copy in memory outlasts a repair. Raises Damaged."""
        return await self._run(self._read_verified)

    def _read_verified(self) -> bytes:
        data = self._file.read_bytes()
        if hashlib.sha256(data).digest() != self._checksum:
            self.damage.record(self._checksum, "corrupt")
            raise Damaged(f"{self._file.name} does not match its checksum")
        return data


class _ChecksumCache:
    """A bounded map that the storage threads share. A `FIFOCache` needs twice the memory."""

    def __init__(self, size_max: int) -> None:
        self._cache, self._size_max = OrderedDict[bytes, int](), size_max
        self._lock = threading.Lock()

    def __contains__(self, checksum: bytes) -> bool:
        return self.get(checksum) is not None

    def get(self, checksum: bytes) -> int | None:
        with self._lock:
            return self._cache.get(checksum)

    def add(self, checksum: bytes, value: int = 0) -> None:
        with self._lock:
            self._cache[checksum] = value
            self._cache.move_to_end(checksum)
            if len(self._cache) > self._size_max:
                self._cache.popitem(last=False)

    def discard(self, checksum: bytes) -> None:
        with self._lock:
            self._cache.pop(checksum, None)


class LocalStorage:
    """Stores objects in a directory.

    `journals` is the directory for group commit; without it each object is synced separately. The
    constructor blocks while it replays journals left by a crash.
    """

    def __init__(self, folder: Path, *, threads: int = 12, journals: Path | None = None) -> None:
        self._folder = folder
        self._journals = journals
        self._executor = ThreadPoolExecutor(threads, "storage")
        self._arriving_suffix = _unique(ARRIVING)
        self._verified = _ChecksumCache(VERIFIED_MAX)
        self._recent = _ChecksumCache(RECENT_MAX)
        # Keeps garbage collection from deleting an old object that a put has just reused.
        self._lock = threading.Lock()
        self.damage = Damage()
        self.guard = Guard()
        self.reserve = DiskReserve()
        self.write_checks = [WriteCheck(folder)]
        """One for each directory that a write needs. A node adds that of its spool."""
        self._moving: set[bytes] = set()
        """Objects that may have their file already, but not durably."""
        self.behind = 0
        folder.mkdir(parents=True, exist_ok=True)
        self._group_commit: GroupCommit | None = None
        if journals is not None:
            with suppress(DataInUse):  # a running node owns the journals: sync each object instead
                self._group_commit = GroupCommit(
                    journals,
                    folder,
                    place=self._place,
                    sound=lambda checksum: self._is_intact(self._path(checksum), checksum),
                    lost=lambda checksum: self.damage.record(checksum, "missing"),
                )

    def share_reserve(self, reserve: DiskReserve) -> None:
        """Follow a running node's reserve for this directory's volume."""
        self.reserve = reserve.for_folder(self._folder)

    @property
    def damaged(self) -> int:
        """The number of damaged objects that have not been repaired."""
        return len(self.damage)

    @property
    def repaired(self) -> int:
        """The number of objects repaired since this node started."""
        return self.damage.repaired

    async def put(self, spooled: Spooled) -> None:
        """Store an object durably on the local disk. Raises StorageFull, Unavailable."""
        group, data = self._group_commit, spooled.data
        try:
            await self.guard.before_write(spooled.checksum)
            if group is None or data is None or len(data) > OBJECT_MAX or not group.accepts:
                await self._run(self._put, spooled)
            else:
                await group.put(spooled.checksum, data)
        except OSError as error:
            self._doubt_writes(error)
            raise translate_write_error(error) from error
        self._recent.add(spooled.checksum)

    async def put_many(self, objects: Sequence[Spooled]) -> None:
        """Store small objects durably, with one sync if possible. Raises like `put`.

        After a failure, some of them may be stored.
        """
        group = self._group_commit
        if group is None or not group.accepts:
            for each in objects:  # one at a time, so that threads remain for requests
                await self.put(each)
            return
        for each in objects:
            await self.guard.before_write(each.checksum)
        try:
            await group.put_many({each.checksum: each.read() for each in objects})
        except OSError as error:
            self._doubt_writes(error)
            raise translate_write_error(error) from error
        for each in objects:
            self._recent.add(each.checksum)

    def _doubt_writes(self, error: OSError | None = None) -> None:
        for check in self.write_checks:
            check.is_in_doubt = True
        if error is not None and (file := error.filename2 or error.filename):
            folder = Path(file).parent
            if folder.parent == self._folder or folder == self._journals:
                self.write_checks[0].failed_folder = folder

    def stored_recently(self, checksum: bytes) -> bool:
        """Whether this process stored the object recently and has not deleted it. Does no I/O."""
        return checksum in self._recent

    async def keep(self, spooled: Spooled) -> None:
        """Like `put`, but raise StorageFull while there is still room for publishing."""
        async with self.reserve.claim_spooled([spooled], cache_purpose()):
            await self.put(spooled)

    async def keep_many(self, objects: Sequence[Spooled]) -> None:
        """Like `keep`, for small objects."""
        async with self.reserve.claim_spooled(objects, cache_purpose()):
            await self.put_many(objects)

    async def renew(self, checksum: bytes, size: int) -> bool:
        """Restart an object's garbage collection grace period. Returns whether it is intact."""
        await self.guard.before_write(checksum)
        return await self._run(self._renew, checksum, size)

    def _renew(self, checksum: bytes, size: int) -> bool:
        if checksum in self._moving or checksum in self.damage.unreadable:
            return False
        path = self._path(checksum)
        return self._touch(path, checksum, size) and self._is_intact(path, checksum)

    async def missing(self, checksums: Iterable[bytes]) -> list[bytes]:
        """Return the checksums that are not stored locally."""
        return await self._run(find_missing, self._folder, list(checksums))

    def _put(self, spooled: Spooled) -> None:
        target = self._path(spooled.checksum)
        if self._renew(spooled.checksum, spooled.size):
            spooled.path.unlink(missing_ok=True)
            return
        if spooled.data is None:
            _sync(spooled.path)
        else:
            # Minimize system calls: this thread must reacquire the GIL after each.
            _write(spooled.path, spooled.data, os.O_EXCL | os.O_SYNC)
        self._moving.add(spooled.checksum)
        try:
            self._move(spooled.path, target)
            sync_directory(target.parent)
            sync_directory(self._folder)  # group commit may have created the subdirectory unsynced
        finally:
            self._moving.discard(spooled.checksum)
        self.damage.mark_intact(spooled.checksum)

    def _move(self, path: Path, target: Path) -> None:
        """Move a file into place, copying it if it is on another file system."""
        target.parent.mkdir(exist_ok=True)
        try:
            self._rename(path, target)
        except OSError as error:
            if error.errno != errno.EXDEV:
                raise
            self._rename(_copy_beside(path, target), target)
            path.unlink()

    def _rename(self, path: str | Path, target: str | Path) -> None:
        with self._lock:  # or garbage collection could stat the old file and delete the new one
            os.rename(path, target)

    def _place(self, checksum: bytes, data: bytes) -> None:
        """Write or replace a small object's file without syncing it."""
        target = self._filename(checksum)
        arriving = target + self._arriving_suffix
        try:
            _write(arriving, data, os.O_TRUNC)
        except FileNotFoundError:
            os.makedirs(os.path.dirname(target), exist_ok=True)
            _write(arriving, data, os.O_TRUNC)
        try:
            self._rename(arriving, target)
        except OSError:
            os.unlink(arriving)
            raise
        self.damage.mark_intact(checksum)

    def _touch(self, target: Path, checksum: bytes, size: int) -> bool:
        """Update the modification time if the file exists with this size. True if it does."""
        with self._lock:
            try:
                if (before := target.stat()).st_size != size:
                    return False
                os.utime(target)
                if self._verified.get(checksum) == _identity(before):
                    self._verified.add(checksum, _identity(target.stat()))
            except FileNotFoundError:
                return False
        return True

    async def open(self, checksum: bytes) -> LocalBlob:
        """Open and verify the object with this checksum. Raises NotFound, Damaged, OSError."""
        return await self._run(self._open, checksum)

    def _open(self, checksum: bytes) -> LocalBlob:
        path = self._path(checksum)
        try:
            state = _stat_readable(path)
            if not self._is_verified(checksum, state):
                self._verify(path, checksum)
        except FileNotFoundError:
            self._verified.discard(checksum)
            self._recent.discard(checksum)
            raise NotFound from None
        except OSError as error:
            error.filename = str(path)  # a failed read names no file
            if is_unreadable(error):  # not Damaged, for which a backup would omit the object
                self.damage.record_unreadable(checksum)
            raise
        self.damage.mark_present(checksum)
        return StoredBlob(path, state.st_size, self._run, checksum, self.damage)

    async def read_small(self, checksums: Sequence[bytes]) -> list[bytes | None]:
        """Read and verify several objects. Each that `open` must handle instead is None."""
        return await self._run(lambda: [self._read_small(each) for each in checksums])

    def _read_small(self, checksum: bytes) -> bytes | None:
        try:
            descriptor = os.open(self._filename(checksum), os.O_RDONLY | os.O_CLOEXEC)
            try:
                data = os.read(descriptor, OBJECT_MAX + 1)
            finally:
                os.close(descriptor)
        except OSError:
            return None
        if len(data) > OBJECT_MAX:
            return None
        if hashlib.sha256(data).digest() != checksum:
            self._verified.discard(checksum)
            return None
        return data

    async def verify(self, checksum: bytes) -> int:
        """Hash an object again and return its size. Raises NotFound, Damaged."""
        self._verified.discard(checksum)
        return (await self.open(checksum)).size

    def _is_intact(self, path: Path, checksum: bytes) -> bool:
        """Whether the file exists and matches its checksum."""
        try:
            self._verify(path, checksum)
        except (Damaged, FileNotFoundError):
            return False
        return True

    def _is_verified(self, checksum: bytes, state: os.stat_result) -> bool:
        is_unchanged = self._verified.get(checksum) == _identity(state)
        return is_unchanged and not self.damage.is_corrupt(checksum)

    def _verify(self, path: Path, checksum: bytes) -> None:
        with self._lock:  # `_touch` changes the file's time and its record together
            if self._is_verified(checksum, state := path.stat()):
                return
        with path.open("rb") as file:
            if hashlib.file_digest(file, "sha256").digest() != checksum:
                self.damage.record(checksum, "corrupt")
                raise Damaged(f"{path.name} does not match its checksum")
            with self._lock:
                if _identity(os.fstat(file.fileno())) == _identity(state):
                    self._verified.add(checksum, _identity(state))
        self.damage.mark_intact(checksum)

    async def sweep(self, keep: Iterable[bytes], *, older_than_s: float, applied: int = 0) -> int:
        """Delete objects not in `keep` and older than `older_than_s`. Return the count."""
        await self.guard.before_sweep()
        return await self._run(lambda: self._sweep({name.hex() for name in keep}, older_than_s))

    def _sweep(self, keep: set[str], older_than_s: float) -> int:
        deleted = 0
        oldest = time.time() - older_than_s
        for path in self._folder.glob("??/*"):
            # Never delete foreign files, such as `lost+found` or those of a backup tool.
            own = OWN_FILE.fullmatch(path.name)
            if path.name in keep or own is None:
                continue
            # The file may have been renamed or deleted since it was listed.
            with self._lock, suppress(FileNotFoundError):
                if path.stat().st_mtime < oldest:
                    path.unlink()
                    self._discard_state(bytes.fromhex(own[1]))
                    deleted += 1
        return deleted

    async def redirect(self, checksum: bytes) -> str | None:
        """Return None: objects on a local disk have no presigned URL."""
        return None

    async def names(self) -> AsyncIterator[tuple[bytes, int, datetime]]:
        """Yield the checksum, size in bytes and modification time of every object."""
        for folder in await self._run(lambda: list(self._folder.glob("??"))):
            for found in await self._run(self._names, folder):
                yield found

    def _names(self, folder: Path) -> list[tuple[bytes, int, datetime]]:
        found = []
        try:
            # This is cheaper than `glob`, which creates a Path for each file.
            entries = list(os.scandir(folder)) if folder.is_dir() else []
        except (FileNotFoundError, NotADirectoryError, PermissionError):
            return []
        for entry in entries:
            if not OBJECT_NAME.fullmatch(entry.name):
                continue
            with suppress(FileNotFoundError):  # deleted since the directory was listed
                state = entry.stat()
                moment = datetime.fromtimestamp(state.st_mtime, UTC)
                found.append((bytes.fromhex(entry.name), state.st_size, moment))
        return found

    async def is_empty(self) -> bool:
        """Whether the storage holds no objects. Ownership markers do not count."""
        paths = self._folder.glob("??/*")
        has_objects = await self._run(any, (OBJECT_NAME.fullmatch(path.name) for path in paths))
        return not (has_objects or await self.find_unreadable_folders())

    async def find_unreadable_folders(self) -> dict[str, str]:
        """Return the error of each subdirectory that `names` skips, by checksum prefix."""
        return await self._run(_find_unreadable_folders, self._folder)

    async def list_markers(self) -> list[str]:
        """Return the names of the ownership markers."""
        try:
            return await self._run(lambda: os.listdir(self._folder / MARKERS))
        except FileNotFoundError:
            return []

    async def read_marker(self, name: str) -> bytes | None:
        """Return an ownership marker's content, or None if it does not exist."""
        try:
            return await self._run((self._folder / MARKERS / name).read_bytes)
        except FileNotFoundError:
            return None

    async def write_marker(self, name: str, content: bytes) -> None:
        """Create or replace an ownership marker."""
        try:
            await self._run(self._write_marker, name, content)
        except OSError:
            self._doubt_writes()
            raise

    def _write_marker(self, name: str, content: bytes) -> None:
        folder = self._folder / MARKERS
        folder.mkdir(exist_ok=True)
        marker_files.write_marker(folder / name, content, 0o600)
        sync_directory(self._folder)

    async def delete_marker(self, name: str) -> None:
        """Delete an ownership marker, if it exists."""
        await self._run((self._folder / MARKERS / name).unlink, missing_ok=True)

    async def erase(self, checksum: bytes) -> None:
        """Delete an object's file and overwrite it in the journals. Raises DeletionRefused."""
        await self.guard.before_erase(checksum)
        if self._group_commit is not None:
            await self._run(self._group_commit.erase, checksum)
        await self._run(self._drop, checksum)

    async def drop(self, checksum: bytes) -> None:
        """Evict a cached object. Readers that have the file open are unaffected."""
        await self.guard.before_erase(checksum)
        await self._run(self._drop, checksum)

    def _drop(self, checksum: bytes) -> None:
        with self._lock:
            self._path(checksum).unlink(missing_ok=True)
            self._discard_state(checksum)

    def _discard_state(self, checksum: bytes) -> None:
        self._verified.discard(checksum)
        self._recent.discard(checksum)
        self.damage.discard(checksum)

    async def create_folder(self) -> None:
        """Create the directory again if it was deleted while this storage was open."""
        await self._run(self._folder.mkdir, parents=True, exist_ok=True)

    @property
    def folder(self) -> Path:
        return self._folder

    def is_full(self) -> bool:
        """Whether the volume has too little free space for any write."""
        return _is_full(self._folder)

    async def writable(self) -> bool:
        """Whether the local disk is neither read-only nor full, and has recovered from failed writes."""
        if is_read_only(self._folder) or self.is_full():
            return False
        return not any([await check.find_problem() for check in self.write_checks])

    async def close(self) -> None:
        """Finish queued writes and stop the I/O threads."""
        group, self._group_commit = self._group_commit, None
        if group is not None:
            await asyncio.to_thread(group.close)
        self._executor.shutdown(wait=True)

    def _filename(self, checksum: bytes) -> str:
        """`_path` as a string, for hot paths: building a Path costs more than a system call."""
        name = checksum.hex()
        return f"{self._folder}/{name[:2]}/{name}"

    def _path(self, checksum: bytes) -> Path:
        name = checksum.hex()
        return self._folder / name[:2] / name

    async def _run(self, work: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        return await asyncio.get_running_loop().run_in_executor(
            self._executor, partial(work, *args, **kwargs)
        )


def find_missing(folder: Path, checksums: Iterable[bytes]) -> list[bytes]:
    """Return the objects that a storage directory lacks, without opening it. Raises OSError."""
    return [each for each in checksums if not _exists(f"{folder}/{each[:1].hex()}/{each.hex()}")]


def _find_unreadable_folders(folder: Path) -> dict[str, str]:
    found = {}
    for prefix in map("{:02x}".format, range(256)):
        try:
            with suppress(FileNotFoundError, NotADirectoryError):
                os.scandir(folder / prefix).close()
        except OSError as error:
            found[prefix] = str(error)
    return found


def _exists(path: str) -> bool:
    """Unlike `os.path.exists`, raise on an I/O error: it does not prove that a file is missing."""
    try:
        os.stat(path)
    except (FileNotFoundError, NotADirectoryError):
        return False
    return True


def _identity(state: os.stat_result) -> int:
    """A value that changes when a program writes or replaces the file."""
    return hash((state.st_ino, state.st_size, state.st_mtime_ns))


def readable_size(path: Path) -> int:
    """Return a file's size, or raise OSError while a response can still report the failure."""
    return _stat_readable(path).st_size


def _stat_readable(path: Path) -> os.stat_result:
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        os.pread(descriptor, 1, 0)
        return os.fstat(descriptor)
    finally:
        os.close(descriptor)


def drop_cached_pages(path: Path) -> None:
    """Make the next read reach the disk, whose failure the kernel's page cache would hide."""
    if hasattr(os, "posix_fadvise"):  # not on macOS
        with path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _sync(path: Path) -> None:
    with path.open("rb") as file:
        os.fsync(file.fileno())


def _write(path: str | Path, data: bytes, flags: int) -> None:
    """Write a file with mode 0600, and delete it if the write fails."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC | flags, 0o600)
    try:
        view = memoryview(data)
        while view:
            view = view[os.write(descriptor, view) :]
    except OSError:
        os.unlink(path)
        raise
    finally:
        os.close(descriptor)


def _unique(suffix: str) -> str:
    """Members that share a directory write the same object at the same time."""
    return f"-{secrets.token_hex(8)}{suffix}"


def _copy_beside(path: Path, target: Path) -> Path:
    """Copy a file next to `target`. STORAGE_PATH and DATA_DIR may be on different file systems."""
    copy = target.with_name(target.name + _unique(PARTIAL))
    try:
        shutil.copyfile(path, copy)
        _sync(copy)
    except OSError:
        copy.unlink(missing_ok=True)
        raise
    return copy


def _is_full(folder: Path) -> bool:
    try:
        usage = shutil.disk_usage(folder)
    except OSError:
        return False
    return usage.total > 0 and usage.free < FREE_BYTES_MIN  # some FUSE mounts report no size


def is_read_only(folder: Path) -> bool:
    """Whether the directory is missing or does not allow creating files."""
    without_name = getattr(os, "O_TMPFILE", None)  # Linux only
    if without_name is not None:
        try:
            os.close(os.open(folder, without_name | os.O_WRONLY | os.O_CLOEXEC, 0o600))
        except OSError as error:
            if error.errno not in (errno.EOPNOTSUPP, errno.EISDIR):
                return error.errno in (errno.EROFS, errno.ENOENT, errno.EACCES)
        else:
            return False
    return not os.access(folder, os.W_OK)
