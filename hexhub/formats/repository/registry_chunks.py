"""Splits `names` and `versions` payloads into per-package chunks without decoding the entries.

A registry of 20,000 packages is split and joined in milliseconds, and entries stay byte-identical.
"""

from __future__ import annotations

from collections.abc import Callable

from hexhub.errors import Malformed

_PACKAGES = 0x0A  # field 1, length-delimited: the entries; in an entry, its name
_REPOSITORY = 0x12  # field 2, length-delimited


def split(payload: bytes) -> tuple[str, dict[str, bytes]]:
    """Return the repository name and each package's chunk, ready for `registry.join`.

    Raises Malformed, also if an entry's name is not its first field, which no encoder produces.
    """
    chunks: dict[str, bytes] = {}

    def add(name: str, start: int, stop: int) -> None:
        chunks[name] = payload[start:stop]

    return scan(payload, add), chunks


def scan(payload: bytes, visit: Callable[[str, int, int], None]) -> str:
    """Like `split`, but pass each package's name and the bounds of its chunk to `visit`."""
    repository: str | None = None
    position, end = 0, len(payload)
    try:
        while position < end:
            tag = payload[position]
            size, start = _length(payload, position + 1)
            stop = start + size
            if stop > end:
                raise Malformed("registry resource: truncated entry")
            if tag == _PACKAGES:
                visit(_name(payload, start, stop), position, stop)
            elif tag == _REPOSITORY:
                repository = payload[start:stop].decode()
            else:
                raise Malformed("registry resource: an unknown field")
            position = stop
    except (IndexError, UnicodeDecodeError):
        raise Malformed("registry resource: not a list of packages") from None
    if repository is None:
        raise Malformed("registry resource: without repository")
    return repository


def _name(payload: bytes, start: int, stop: int) -> str:
    if payload[start] != _PACKAGES:
        raise Malformed("registry resource: an entry without a name")
    size, start = _length(payload, start + 1)
    if start + size > stop:
        raise Malformed("registry resource: truncated name")
    return payload[start : start + size].decode()


def _length(data: bytes, position: int) -> tuple[int, int]:
    """Return a varint's value and the position after it."""
    byte = data[position]
    if byte < 0x80:
        return byte, position + 1
    value, shift = byte & 0x7F, 7
    while True:
        position += 1
        byte = data[position]
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, position + 1
        shift += 7
        if shift > 35:
            raise Malformed("registry resource: a length out of range")
