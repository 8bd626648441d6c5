"""Crash-safe file operations and disk measurements."""

from __future__ import annotations

import errno
import os
from bisect import bisect_left
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import BinaryIO, Final


class Durations:
    """A histogram of durations. One thread writes; any thread may read."""

    BOUNDS: Final = (0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5)
    """Upper bounds in seconds; the last count is of everything longer."""

    def __init__(self) -> None:
        self.counts = [0] * (len(self.BOUNDS) + 1)
        self.seconds = 0.0

    def add(self, seconds: float) -> None:
        """Add a duration to the histogram."""
        self.counts[bisect_left(self.BOUNDS, seconds)] += 1
        self.seconds += seconds


def free_bytes(path: Path) -> int:
    """Bytes that this process may still write on the disk of `path`."""
    found = os.statvfs(path)
    return found.f_bavail * found.f_frsize


def used_bytes(folder: Path) -> int:
    """The disk usage of a directory tree. Counts blocks, because LMDB files are sparse."""
    total = 0
    for path in folder.rglob("*"):
        with suppress(OSError):  # deleted meanwhile
            total += path.stat().st_blocks * 512
    return total


def is_read_only(path: Path) -> bool:
    """Whether this existing file cannot be opened for writing.

    The cheapest way to notice that a file system has become
    read-only (ext4 with `errors=remount-ro`).
    """
    try:
        os.close(os.open(path, os.O_RDWR | os.O_CLOEXEC))
    except OSError as error:
        return error.errno == errno.EROFS
    return False


@contextmanager
def replacing(
    target: Path, temporary: Path, mode: int = 0o600, *, is_durable: bool = True
) -> Iterator[BinaryIO]:
    """Yield the new file `temporary`, which atomically replaces `target` if the block succeeds."""
    try:
        with open(temporary, "xb", opener=partial(os.open, mode=mode)) as file:
            yield file
            file.flush()
            if is_durable:
                os.fsync(file.fileno())
        os.replace(temporary, target)
        if is_durable:
            sync_directory_if_possible(target.parent)
    except BaseException:
        with suppress(OSError):
            temporary.unlink()
        raise


def replace_file(path: Path, content: bytes, *, is_durable: bool = True) -> None:
    """Replace a file atomically. Only a file that can be rebuilt may omit durability."""
    temporary = path.with_name(path.name + ".tmp")
    temporary.unlink(missing_ok=True)  # left by a crash
    with replacing(path, temporary, 0o666, is_durable=is_durable) as file:
        file.write(content)


def rename_durably(source: Path, target: Path) -> None:
    """Rename a file or directory, and make the new name survive a power cut.

    The content must already be durable. An existing file at `target` is replaced.
    """
    os.replace(source, target)
    for directory in dict.fromkeys((target.parent, source.parent)):
        sync_directory_if_possible(directory)


def copy_file(source: Path, target: Path) -> None:
    """Copy a file durably."""
    with source.open("rb") as read, target.open("wb") as write:
        while chunk := read.read(1 << 20):
            write.write(chunk)
        write.flush()
        os.fsync(write.fileno())
    sync_directory(target.parent)


def sync_directory(path: Path) -> None:
    """Fsync a directory, so that the files created or renamed in it survive a crash."""
    fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def sync_directory_if_possible(path: Path) -> None:
    """Fsync a directory, unless it is write-only or its file system has no such operation."""
    try:
        sync_directory(path)
    except PermissionError:
        pass
    except OSError as error:
        if error.errno not in (errno.EINVAL, errno.ENOTSUP):  # some SMB and FUSE mounts
            raise


def remove_tree(path: Path) -> None:
    """Delete the folder of an LMDB environment, if it exists."""
    if path.is_dir():
        for child in path.iterdir():
            child.unlink()
        path.rmdir()
