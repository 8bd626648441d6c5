"""A batch of registry entries and tarballs in a complete mirror's export.

Each tarball follows its package's entry, which verifies it. A batch is a MessagePack array in the
admin API and in export format 3. Format 4 has a tar archive, so that scanners can unpack it.
"""

from __future__ import annotations

from datetime import datetime
from typing import Annotated

import msgspec

from hexhub.errors import Malformed
from hexhub.formats.decoding import DECODE_ERRORS

FILES_MAX = 1000
USUAL_SIZE = 4 << 20
"""A batch ends with the file that reaches this size."""
SIZE_MAX = 176 << 20
"""Room for the largest tarball and entry that a hub caches, after a batch of the usual size."""
OTHER_FILES = "files/"
"""The name for `--resend` of every file outside the batches."""
RANGE = ".."
"""`--resend ash..elm` names those two packages, and all that sort between them."""
TAR_INDEX = "hexhub-batch.json"
BLOCK = 512
NAME_SIZE = 100


class TransferredFile(msgspec.Struct, frozen=True, omit_defaults=True):
    """`at` is when the upstream last confirmed the file. Only exports before 0.13.0 set `tls_only`."""

    path: str
    body: bytes
    at: Annotated[datetime, msgspec.Meta(tz=True)]
    etag: str | None = None
    tls_only: bool = False


def encode(files: list[TransferredFile]) -> bytes:
    """Serialize a batch."""
    return msgspec.msgpack.encode(files)


def decode(data: bytes) -> list[TransferredFile]:
    """Parse a batch. Raises Malformed."""
    try:
        files = msgspec.msgpack.decode(data, type=list[TransferredFile])
    except DECODE_ERRORS as error:
        raise Malformed(f"not a batch of mirror files: {error}") from None
    if len(files) > 2 * FILES_MAX or not all(1970 <= each.at.year < 9999 for each in files):
        raise Malformed("the batch has too many files, or an invalid time")
    return files


def subject_of(path: str) -> str:
    """Return the package of a file, or else its top folder, as `--resend` names them."""
    folder, slash, file = path.partition("/")
    return file.partition("-")[0] if folder in ("packages", "tarballs", "docs") else folder + slash


def to_tar(files: list[TransferredFile]) -> bytes:
    """Serialize a batch as a tar archive, whose first member has the sizes and metadata."""
    rows = [(len(each.body), msgspec.structs.replace(each, body=b"")) for each in files]
    members = [(TAR_INDEX, msgspec.json.encode(rows)), *((each.path, each.body) for each in files)]
    parts = (part for path, body in members for part in _member(path.encode(), body))
    return b"".join((*parts, bytes(2 * BLOCK)))


def from_tar(data: bytes) -> list[TransferredFile]:
    """Parse the result of `to_tar`, so that the hub gets what a scanner saw. Raises Malformed."""
    try:
        end, files = BLOCK + int(data[124:135], 8), []
        for size, file in msgspec.json.decode(
            data[BLOCK:end], type=list[tuple[int, TransferredFile]]
        ):
            header, at = _header(file.path.encode(), size), end + -end % BLOCK
            end = at + len(header) + size
            if not (data.startswith(header, at) and at < end <= len(data) and size >= 0):
                raise ValueError(f"{TAR_INDEX} does not match the members")
            files.append(msgspec.structs.replace(file, body=data[end - size : end]))
    except (ValueError, msgspec.DecodeError, RecursionError) as error:
        raise Malformed(f"not a batch of mirror files: {error}") from None
    return files


def _member(name: bytes, body: bytes, kind: bytes = b"0") -> tuple[bytes, bytes, bytes]:
    return _header(name, len(body), kind), body, bytes(-len(body) % BLOCK)


def _header(name: bytes, size: int, kind: bytes = b"0") -> bytes:
    """Build a GNU tar header. `tarfile` would take longer than the rest of a file's export."""
    is_long = len(name) > NAME_SIZE
    long_name = b"".join(_member(b"././@LongLink", name + b"\0", b"L")) if is_long else b""
    # Mode, owner, group, size, and a time in 2004, because tar warns about zero.
    start = name[:NAME_SIZE].ljust(NAME_SIZE, b"\0")
    start += b"0000644\0" + b"0000000\0" * 2 + b"%011o\0" % size + b"10000000000\0"
    end = kind + bytes(NAME_SIZE) + b"ustar  \0"
    checksum = b"%06o\0 " % sum((start + b" " * 8 + end).replace(b"\0", b""))
    return long_name + (start + checksum + end).ljust(BLOCK, b"\0")
