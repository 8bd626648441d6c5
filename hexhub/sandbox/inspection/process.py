"""Entry point of the worker process that validates and scans uploaded tarballs."""

from __future__ import annotations

from typing import Any, TypeAlias

import msgspec

from hexhub.errors import Malformed
from hexhub.formats.packages import tarball
from hexhub.sandbox import task_loop
from hexhub.sandbox.secret_scan import search
from hexhub.sandbox.secret_scan.process import scan

Result: TypeAlias = tuple[bytes | None, str | None, dict[str, Any] | None]
"""The encoded Tarball, the validation error, and the secret scan result."""


def inspect(sizes: list[int], data: bytes) -> list[Result | None]:
    """Validate and scan concatenated tarballs. A result that cannot be encoded is None."""
    answers, end = [], 0
    for size in sizes:
        begin, end = end, end + size
        answers.append(_inspect(data[begin:end]))
    return answers


def _inspect(data: bytes) -> Result | None:
    try:
        read = tarball.read(data)
    except Malformed as error:
        return _read_metadata_only(data, str(error))
    packed = _encode_tarball(read)
    if packed is None:
        return None
    try:
        return packed, None, scan(data, parsed=read.metadata)
    except Malformed:  # The fallback scan reports the error.
        return packed, None, None


def _read_metadata_only(data: bytes, problem: str) -> Result | None:
    try:
        read = tarball.read_metadata(data)
    except Malformed as error:
        return None, str(error), None
    packed = _encode_tarball(read)
    return None if packed is None else (packed, problem, None)


def _encode_tarball(read: tarball.Tarball) -> bytes | None:
    """Encode a Tarball, or return None if it has tuples or big integers, which msgpack lacks."""
    if _has_tuple(read.metadata):
        return None
    try:
        return msgspec.msgpack.encode(read)
    except OverflowError:
        return None


def _has_tuple(value: object) -> bool:
    match value:
        case tuple():
            return True
        case list():
            return any(map(_has_tuple, value))
        case dict():
            return any(map(_has_tuple, value.values()))
    return False


if __name__ == "__main__":
    search.compile_rules()  # Compile now, so that it does not count toward a task's time limit.
    task_loop.run({"inspect": inspect})
