"""The pack format: individually compressed files, followed by an index.

Reading an entry takes one `pread`. A deleted pack remains readable while it is open.
"""

from __future__ import annotations

import gzip
import hashlib
import os
import weakref
import zlib
from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import accumulate
from pathlib import Path
from posixpath import dirname, normpath
from typing import NamedTuple

import msgspec.msgpack

from cluster.files import replacing
from hexhub.errors import Malformed

MAGIC = b"hexhub-pack-2\n"
TAIL = 8
_COMPRESSED = "png jpg jpeg gif webp avif ico woff woff2 gz zip epub mp4 webm br zst"
COMPRESSED_SUFFIXES = frozenset(_COMPRESSED.split())
LEVEL = 6
WRITE_SIZE = 1 << 20
LINKS_MAX = 8
"""Limit on the length of a symbolic link chain."""


class File(NamedTuple):
    """A file for a pack. The content of a link is its target."""

    path: str
    content: bytes
    mode: int = 0o644
    link: bool = False
    raw: bool = False
    """Whether to store the content without compressing it."""


class PackedFile(msgspec.Struct, array_like=True, frozen=True):
    """A file in a pack: its position and its original size; `digest` is the hash of its bytes."""

    path: str
    offset: int
    stored: int
    size: int
    gzipped: bool
    digest: str
    mode: int
    link: bool

    @property
    def etag(self) -> str:
        """The file's digest as a quoted HTTP ETag."""
        return f'"{self.digest}"'

    @property
    def executable(self) -> bool:
        """Whether this is a regular file with an execute bit set."""
        return bool(self.mode & 0o111) and not self.link


class Pack:
    """An open pack. `entries` is sorted by path, and `top` lists the top-level files."""

    def __init__(self, pread: Callable[[int, int], bytes], size: int) -> None:
        self._pread = pread
        self.size = size
        entries = _read_index(pread, size)
        self.entries = {entry.path: entry for entry in entries}
        self.top = [entry.path for entry in entries if "/" not in entry.path]
        self._ordered = entries
        self._sizes = [0, *accumulate(entry.size for entry in entries)]

    @classmethod
    def open(cls, path: Path) -> Pack:
        """Open a pack. Raises OSError, Malformed."""
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        try:
            pack = cls(partial(os.pread, descriptor), os.fstat(descriptor).st_size)
        except BaseException:
            os.close(descriptor)
            raise
        weakref.finalize(pack, os.close, descriptor)
        return pack

    @classmethod
    def empty(cls) -> Pack:
        """Return a pack without files, for use as the base of a diff."""
        return cls.build([])

    @classmethod
    def build(cls, files: Iterable[File]) -> Pack:
        """Build a pack in memory. As in a client, a path's last copy wins. Propagates errors."""
        data, by_path = bytearray(MAGIC), {}
        for name, content, mode, link, raw in files:
            stored, gzipped = (content, False) if raw else _compress(name, content)
            digest = hashlib.sha256(content).hexdigest()[:32]
            by_path[name] = PackedFile(
                name, len(data), len(stored), len(content), gzipped, digest, mode, link
            )
            data += stored
        rows = sorted(by_path.values(), key=lambda row: row.path)
        data += msgspec.msgpack.encode(rows) + len(data).to_bytes(TAIL, "big")
        view = memoryview(data)
        return cls(lambda size, offset: bytes(view[offset : offset + size]), len(data))

    def save(self, path: Path) -> Pack:
        """Write the pack atomically, and return it as a file. Raises OSError."""
        unfinished = path.with_suffix(f".{os.urandom(6).hex()}.partial")
        with replacing(path, unfinished, 0o666, is_durable=False) as file:
            for start in range(0, self.size, WRITE_SIZE):
                file.write(self._pread(WRITE_SIZE, start))
            file.flush()
            return self.open(unfinished)  # an eviction may delete `path` immediately

    def find(self, path: str) -> PackedFile | None:
        """The file at a path, following links."""
        for _ in range(LINKS_MAX):
            entry = self.entries.get(path)
            if entry is None or not entry.link:
                return entry
            path = normpath(f"{dirname(path)}/{self.read(entry).decode()}").lstrip("/")
        return None

    def list_folder(self, folder: str, first: int, count: int) -> tuple[list[PackedFile], int, int]:
        """Return a page of the files under `folder` ("" for all), and their total count and size."""
        start, end = 0, len(self._ordered)
        if folder:
            # paths are sorted, and `0` is the character after a slash
            start = bisect_left(self._ordered, f"{folder}/", key=lambda entry: entry.path)
            end = bisect_left(self._ordered, f"{folder}0", key=lambda entry: entry.path)
        listed = self._ordered[start + first : min(end, start + first + count)]
        return listed, end - start, self._sizes[end] - self._sizes[start]

    def read(self, entry: PackedFile) -> bytes:
        """Return a file's decompressed content."""
        data = self.read_raw(entry)
        return zlib.decompress(data, wbits=31) if entry.gzipped else data

    def read_raw(self, entry: PackedFile) -> bytes:
        """The bytes as they are stored: a gzip stream when `entry.gzipped`."""
        return self._pread(entry.stored, entry.offset)

    def chunks(self, entry: PackedFile, size: int) -> Iterator[bytes]:
        """Like `read`, in chunks of at most `size` bytes, none of which is empty."""
        if not entry.gzipped:
            yield from self.raw_chunks(entry, size)
            return
        inflate = zlib.decompressobj(wbits=31)
        for data in self.raw_chunks(entry, size):
            while chunk := inflate.decompress(data, size):
                data = inflate.unconsumed_tail
                yield chunk

    def raw_chunks(self, entry: PackedFile, size: int) -> Iterator[bytes]:
        """Like `read_raw`, in chunks of at most `size` bytes."""
        for start in range(0, entry.stored, size):
            yield self._pread(min(size, entry.stored - start), entry.offset + start)


def _compress(name: str, content: bytes) -> tuple[bytes, bool]:
    if name.rpartition(".")[2].lower() in COMPRESSED_SUFFIXES or len(content) < 256:
        return content, False
    smaller = gzip.compress(content, LEVEL, mtime=0)
    return (smaller, True) if len(smaller) < len(content) * 0.9 else (content, False)


def _read_index(pread: Callable[[int, int], bytes], size: int) -> list[PackedFile]:
    try:
        if pread(len(MAGIC), 0) != MAGIC:
            raise Malformed("not a pack")
        start = int.from_bytes(pread(TAIL, size - TAIL), "big")
        return _ROWS.decode(pread(size - TAIL - start, start))
    except (OSError, ValueError, OverflowError, msgspec.DecodeError) as error:
        raise Malformed("the pack is truncated") from error


_ROWS = msgspec.msgpack.Decoder(list[PackedFile])
