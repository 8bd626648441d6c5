"""The file format of the write-ahead journal for small objects.

Each record holds a magic number, the size, the SHA-256, a CRC32 of these three, and the data.
"""

from __future__ import annotations

import mmap
import os
import struct
import zlib
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from cluster.files import sync_directory
from hexhub.formats.crypto.checksum import sha256

MARK = b"HxO\x01"
"""The magic number of a record. The last byte is the format version."""
FIELDS = struct.Struct(">4sI32s")
CHECK = struct.Struct(">I")
HEAD = FIELDS.size + CHECK.size
ERASED = bytes(32)
"""The checksum of a record whose object was erased."""


class Journal:
    """A new journal. One thread writes to it."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.size = 0
        self.objects = 0
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC
        self._descriptor = os.open(path, flags, 0o600)
        try:
            sync_directory(path.parent)
        except OSError:
            self.close()
            path.unlink(missing_ok=True)
            raise

    def append(self, objects: Mapping[bytes, bytes]) -> None:
        """Make these objects durable, all of them or none."""
        parts: list[bytes] = []
        for checksum, data in objects.items():
            parts += (_head(checksum, len(data)), data)
        joined = memoryview(b"".join(parts))  # one system call for the whole batch
        written = 0
        try:
            while written < len(joined):
                written += os.pwrite(self._descriptor, joined[written:], self.size + written)
            os.fsync(self._descriptor)
        except OSError:
            with suppress(OSError):
                os.ftruncate(self._descriptor, self.size)
            raise
        self.size += written
        self.objects += len(objects)

    def close(self) -> None:
        os.close(self._descriptor)


@dataclass(frozen=True, slots=True)
class Record:
    """A journal record. If it is corrupt, `data` is None and `checksum` may be None too."""

    at: int
    checksum: bytes | None
    size: int
    data: bytes | None


def read(path: Path) -> Iterator[Record]:
    """Yield the records of a journal, including corrupt ones but not erased ones.

    A corrupt tail is skipped: it is a write that a crash interrupted, and was never acknowledged.
    """
    damaged: list[Record] = []
    for record in _records(path):
        if record.checksum == ERASED:
            continue
        if record.data is None:
            damaged.append(record)
            continue
        yield from damaged
        damaged.clear()
        yield record


def erase(path: Path, checksum: bytes) -> None:
    """Overwrite an object in a journal, durably."""
    for record in _records(path):
        if record.checksum == checksum:
            descriptor = os.open(path, os.O_WRONLY | os.O_CLOEXEC)
            try:
                os.pwrite(descriptor, _head(ERASED, record.size) + bytes(record.size), record.at)
                os.fsync(descriptor)
            finally:
                os.close(descriptor)


def _head(checksum: bytes, size: int) -> bytes:
    fields = FIELDS.pack(MARK, size, checksum)
    return fields + CHECK.pack(zlib.crc32(fields))


def _records(path: Path) -> Iterator[Record]:
    with path.open("rb") as file:
        if not os.fstat(file.fileno()).st_size:
            return
        with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
            at = 0
            while at + HEAD <= len(content):
                fields = content[at : at + FIELDS.size]
                mark, size, checksum = FIELDS.unpack(fields)
                start = at + HEAD
                check = CHECK.unpack(content[start - CHECK.size : start])[0]
                if mark != MARK or check != zlib.crc32(fields):
                    # The size cannot be trusted, so search for the next magic number.
                    found = content.find(MARK, at + 1)
                    yield Record(at, None, 0, None)
                    if found < 0:
                        return
                    at = found
                    continue
                data = content[start : start + size]
                sound = checksum == ERASED or sha256(data) == checksum
                yield Record(at, checksum, size, data if sound else None)
                at = start + size
