"""Parses and strictly validates package tarballs for publishing."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain, islice
from typing import TypeVar

from hexhub.errors import Malformed
from hexhub.formats.crypto.checksum import Buffer, sha256
from hexhub.formats.packages.file_tree import (
    SIZE_MAX as CONTENTS_SIZE_MAX,
    ArchiveEntry,
    FileTree,
    tar_size_max,
)
from hexhub.formats.packages.inflate import inflate
from hexhub.formats.packages.tar_stream import read_tar
from hexhub.formats.terms.erlang_text import SIZE_MAX as METADATA_SIZE_MAX, parse_config
from hexhub.formats.text.quoted import quoted

__all__ = [
    "CONTENTS_SIZE_MAX",
    "METADATA_SIZE_MAX",
    "TARBALL_SIZE_MAX",
    "Buffer",
    "Tarball",
    "read",
    "read_files",
    "read_head_metadata",
    "read_metadata",
]

T = TypeVar("T")

TARBALL_SIZE_MAX = 134_217_728  # bytes; HEXHUB_PACKAGE_SIZE sets a hub's lower limit
VERSION_SIZE_MAX = 32
CHECKSUM_SIZE_MAX = 128
WARNINGS_MAX = 20
RESERVED_FILE = "hex_metadata.config"  # clients write this file beside the contents

_SIZES_MAX = {
    "VERSION": VERSION_SIZE_MAX,
    "CHECKSUM": CHECKSUM_SIZE_MAX,
    "metadata.config": METADATA_SIZE_MAX,
    "contents.tar.gz": TARBALL_SIZE_MAX,
}
_CHECKSUM = re.compile(rb"[0-9A-Fa-f]{64}")


@dataclass(frozen=True, slots=True)
class Tarball:
    """A package tarball that is safe to store and to unpack.

    `metadata` is normalized and contains only None, bool, int, list, tuple, dict with str keys, and
    str without NUL. Its schema is not validated: a key may be missing or have the wrong type, and
    `name` and `version` are None unless they are strings.

    Checksums are 32 raw bytes, and `size` is the file size. `files` lists the contents in archive
    order, and is empty if only the metadata was read. `warnings` are shown to the publisher.
    `unpack_problem` and `repeated_file` are those of `FileTree`. Only an import may add either.
    """

    name: str | None
    version: str | None
    metadata: dict[str, object]
    inner_checksum: bytes
    outer_checksum: bytes
    size: int
    files: tuple[ArchiveEntry, ...] = ()
    warnings: tuple[str, ...] = ()
    unpack_problem: str = ""
    repeated_file: str = ""


def read(data: Buffer) -> Tarball:
    """Parse and fully validate a tarball. Raises Malformed.

    The contents are streamed, so only the metadata and the file list are held in memory.
    """
    return _read(data, contents=True)


def read_metadata(data: Buffer) -> Tarball:
    """Parse a tarball without its contents, to authorize by package name. Raises Malformed."""
    return _read(data, contents=False)


def read_files(data: bytes) -> Iterator[tuple[ArchiveEntry, bytes]]:
    """Yield each entry with its content, also a repeated file. Raises Malformed, possibly last."""
    archive = _outer_files(memoryview(data))["contents.tar.gz"]
    for entry, chunks in _contents(archive, FileTree()):
        yield entry, b"".join(chunks)


def read_head_metadata(head: bytes) -> dict[str, object] | None:
    """Return the metadata from the first bytes of a verified tarball, or None."""
    try:
        for header, data in read_tar([head]):
            if header.name == "metadata.config":
                return _metadata(b"".join(data))
    except Malformed:  # the metadata extends beyond `head`
        pass
    return None


def _read(data: Buffer, *, contents: bool) -> Tarball:
    with memoryview(data) as view:
        try:
            return _read_view(view, contents=contents)
        except Malformed as error:
            problem = str(error)
    # Raise a new error: the original traceback references the view, which prevents closing an mmap.
    raise Malformed(problem)


def _read_view(view: memoryview, *, contents: bool) -> Tarball:
    if len(view) > TARBALL_SIZE_MAX:
        raise Malformed("too big")
    files = _outer_files(view)
    version, checksum, config, archive = (files[name] for name in _SIZES_MAX)
    if bytes(version) != b"3":
        raise Malformed(f"unsupported version: <<{quoted(bytes(version).decode('latin-1'))}>>")
    inner_checksum = _check_inner(bytes(checksum), (version, config, archive))
    metadata = _metadata(bytes(config))
    tree = FileTree()
    if contents:
        for _ in _contents(archive, tree):
            pass
    return Tarball(
        name=_text(metadata.get("name")),
        version=_text(metadata.get("version")),
        metadata=metadata,
        inner_checksum=inner_checksum,
        outer_checksum=sha256(view),
        size=len(view),
        files=tuple(tree.entries),
        warnings=tuple(_warnings(metadata, tree)) if contents else (),
        unpack_problem=tree.unpack_problem,
        repeated_file=tree.repeated_file,
    )


def _outer_files(view: memoryview) -> dict[str, memoryview]:
    files: dict[str, memoryview] = {}
    for header, data in _prefixed("tarball error, ", read_tar([view])):
        name = header.name
        if name not in _SIZES_MAX or header.extended:
            raise Malformed(f"unexpected file: {quoted(name)}")
        if header.kind != "regular":
            raise Malformed(f"{name} is a {header.kind}, not a regular file")
        if header.size > _SIZES_MAX[name]:
            raise Malformed(f"file too big: {name}")
        if name in files:
            raise Malformed(f"the file {name} appears twice")
        # The whole tarball is one piece, so the data of an entry is one slice of it.
        files[name] = memoryview(next(data, b""))
    missing = [f'"{name}"' for name in _SIZES_MAX if name not in files]
    if missing:
        raise Malformed(f"missing files: [{', '.join(missing)}]")
    return files


def _check_inner(declared: bytes, parts: tuple[memoryview, ...]) -> bytes:
    """Compute the inner checksum and verify it against the CHECKSUM file."""
    if _CHECKSUM.fullmatch(declared) is None:
        raise Malformed("invalid checksum: CHECKSUM must be 64 hex digits")
    found = sha256(*parts)
    if found != bytes.fromhex(declared.decode("ascii")):
        raise Malformed(
            f"tarball checksum mismatch: CHECKSUM says {declared.decode('ascii').lower()}, "
            f"the files have {found.hex()}"
        )
    return found


def _metadata(config: bytes) -> dict[str, object]:
    try:
        metadata = parse_config(config, unique=True)
        if isinstance(files := metadata.get("files"), list):
            # Gleam before 1.16 writes an accented file name without `/utf8`, which means Latin-1.
            metadata["files"] = [
                each.decode("latin-1") if isinstance(each, bytes) else each for each in files
            ]
        _check_strings(metadata)
    except Malformed as error:
        raise Malformed(f"error reading package metadata: {error}") from None
    return metadata


def _check_strings(value: object) -> None:
    """Require UTF-8 without NUL in all strings, so that any format can represent them."""
    match value:
        case bytes():
            raise Malformed(f"a string is not UTF-8: {value[:100].decode('latin-1')!a}")
        case str():
            if "\0" in value:
                raise Malformed("a string contains a NUL")
        case list() | tuple():
            for each in value:
                _check_strings(each)
        case dict():
            for key, each in value.items():
                if not isinstance(key, str):
                    raise Malformed("map keys must be strings")
                _check_strings(key)
                _check_strings(each)


def _contents(
    archive: memoryview, tree: FileTree
) -> Iterator[tuple[ArchiveEntry, Iterator[bytes | memoryview]]]:
    """Yield the entries of contents.tar.gz with their data, then validate the whole tree."""
    tar = inflate([archive], size_max=tar_size_max(), too_big="too big (uncompressed)")
    yield from _prefixed("inner tarball error, ", tree.read(tar))
    if any(name.lower() == RESERVED_FILE for name in tree.top_level_names()):
        raise Malformed(f"inner tarball error, {RESERVED_FILE}: the name is reserved")


def _prefixed(prefix: str, items: Iterator[T]) -> Iterator[T]:
    try:
        yield from items
    except Malformed as error:
        raise Malformed(f"{prefix}{error}") from None


def _warnings(metadata: dict[str, object], tree: FileTree) -> Iterator[str]:
    """Return up to WARNINGS_MAX problems that do not prevent publishing."""
    return islice(
        chain(_case_clashes(tree), _file_list_mismatches(metadata.get("files"), tree)), WARNINGS_MAX
    )


def _case_clashes(tree: FileTree) -> Iterator[str]:
    seen: dict[str, str] = {}
    for entry in tree.entries:
        other = seen.setdefault(entry.path.casefold(), entry.path)
        if other != entry.path:
            yield f"{quoted(entry.path)} and {quoted(other)} differ only in case"


def _file_list_mismatches(listed: object, tree: FileTree) -> Iterator[str]:
    if not isinstance(listed, list):
        return
    names = {name.removesuffix("/") for name in listed if isinstance(name, str)}
    for name in sorted(names):
        if not tree.has(name):
            yield f"{quoted(name)} is listed in files but not in the contents"
    for entry in tree.entries:
        if entry.path not in names:
            yield f"{quoted(entry.path)} is in the contents but not listed in files"


def _text(value: object) -> str | None:
    return value if isinstance(value, str) else None
