"""The commands of the log. Entries stay on every member for ever, so commands are added and never changed. The
first byte of an entry is the version of the commands in it:

version 1: Commit, Stage, Migrate

Entries of every version up to `VERSION` are read. New ones use the highest version that all members know, which
is stored beside the rows.
"""

from __future__ import annotations

import msgspec

from cluster.errors import SchemaTooNew

VERSION = 1
PROPOSAL_ID_BYTES = 16


class Point(msgspec.Struct, frozen=True, array_like=True):
    """A row that a transaction read: the index of its last change, 0 when there was no row."""

    key: bytes
    index: int


class Range(msgspec.Struct, frozen=True, array_like=True):
    """The rows from `start` up to `stop` (excluded) that a transaction read: their number and newest change."""

    start: bytes
    stop: bytes
    rows: int
    newest: int


class Write(msgspec.Struct, frozen=True, array_like=True):
    """A row to store, with the keys of its index rows; `value` None deletes it."""

    key: bytes
    value: bytes | None
    index_keys: tuple[bytes, ...] = ()


class Commit(msgspec.Struct, frozen=True, array_like=True, tag=1):
    """Apply these writes if nothing that was read has changed since."""

    points: tuple[Point, ...]
    ranges: tuple[Range, ...]
    writes: tuple[Write, ...]


class Stage(msgspec.Struct, frozen=True, array_like=True, tag=2):
    """Store one part of a migration for later. Part 0 deletes what another migration left."""

    migration: bytes
    part: int
    writes: tuple[Write, ...]


class Migrate(msgspec.Struct, frozen=True, array_like=True, tag=3):
    """Apply all staged writes of a migration at once, and switch to its schema."""

    migration: bytes
    parts: int
    number: int
    shape: bytes
    unchanged: tuple[Range, ...] = ()
    """The migration conflicts if one of these changed. Programs at schema 1 ignore this field,
    and never apply an entry that has it: they are not members by then."""


Word = Commit | Stage | Migrate


class Proposal(msgspec.Struct, frozen=True, array_like=True):
    """A command with an id: if it is proposed again after a lost response, it is still applied once."""

    id: bytes
    word: Word


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(tuple[Proposal, ...]).decode
_writes = msgspec.msgpack.Decoder(tuple[Write, ...]).decode


def encode(proposal: Proposal) -> bytes:
    """Encode one proposal, to be joined with others into an entry."""
    return _encode(proposal)


def join(proposals: list[bytes], version: int = 1) -> bytes:
    """An entry of these encoded proposals, applied in this order."""
    return bytes((version, 0xDD)) + len(proposals).to_bytes(4, "big") + b"".join(proposals)


def version_of(entry: bytes) -> int:
    """The version of the commands in an entry; 0 for an entry without commands."""
    return int.from_bytes(entry[:1], "big")


def decode(entry: bytes) -> tuple[Proposal, ...]:
    """The proposals of an entry. Raises SchemaTooNew when it uses commands that this code does not know."""
    if not 1 <= version_of(entry) <= VERSION:
        raise SchemaTooNew("the log holds an entry written by a newer version of this program")
    try:
        return _decode(entry[1:])
    except msgspec.MsgspecError as error:
        raise SchemaTooNew(f"the log holds an entry this program cannot read: {error}") from None


def encode_writes(writes: tuple[Write, ...]) -> bytes:
    return _encode(writes)


def decode_writes(data: bytes) -> tuple[Write, ...]:
    return _writes(data)
