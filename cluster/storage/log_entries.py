"""The commands in log entries. This is a storage format: add commands, but never change one.

The first byte of an entry is its version:

version 1: Commit, Stage, Migrate
version 2: the same commands; membership changes may concern replicas

Every version up to `VERSION` can be read. New entries use the highest version that all members
support, which is stored in the state.
"""

from __future__ import annotations

import msgspec

from cluster.errors import DECODE_ERRORS, SchemaTooNew

VERSION = 2
REPLICAS_VERSION = 2
PROPOSAL_ID_BYTES = 16


class Point(msgspec.Struct, frozen=True, array_like=True):
    """A row that a transaction read: the index of its last change, 0 when there was no row."""

    key: bytes
    index: int


class Range(msgspec.Struct, frozen=True, array_like=True):
    """A scanned key range [start, stop), with its row count and the index of its newest change."""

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
    """Stage one part of a migration. Part 0 discards the parts of any earlier attempt."""

    migration: bytes
    part: int
    writes: tuple[Write, ...]


class Migrate(msgspec.Struct, frozen=True, array_like=True, tag=3):
    """Atomically apply the staged writes of a migration and switch to its schema."""

    migration: bytes
    parts: int
    number: int
    shape: bytes
    unchanged: tuple[Range, ...] = ()
    """The migration conflicts if one of these changed. Programs at schema 1 ignore this field,
    and never apply an entry that has it: they are not members by then."""


Command = Commit | Stage | Migrate


class Proposal(msgspec.Struct, frozen=True, array_like=True):
    """A command with a unique ID, so that a retry after a lost response is applied only once."""

    id: bytes
    command: Command


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(tuple[Proposal, ...]).decode
_writes = msgspec.msgpack.Decoder(tuple[Write, ...]).decode


def encode(proposal: Proposal) -> bytes:
    """Encode one proposal, to be joined with others into an entry."""
    return _encode(proposal)


def join(proposals: list[bytes], version: int = 1) -> bytes:
    """Build an entry from encoded proposals, which are applied in this order."""
    return bytes((version, 0xDD)) + len(proposals).to_bytes(4, "big") + b"".join(proposals)


def automatic_version(supported: int) -> int:
    """The version to switch to once all members support `supported`.

    REPLICAS_VERSION waits for the first replica, so that it prevents no rollback without need.
    """
    return supported - 1 if supported == REPLICAS_VERSION else supported


def version_of(entry: bytes) -> int:
    """The version of the commands in an entry; 0 for an entry without commands."""
    return int.from_bytes(entry[:1], "big")


def decode(entry: bytes) -> tuple[Proposal, ...]:
    """Decode the proposals of an entry. Raises SchemaTooNew for unsupported commands."""
    if not 1 <= version_of(entry) <= VERSION:
        raise SchemaTooNew("the log holds an entry written by a newer version of this program")
    try:
        return _decode(entry[1:])
    except DECODE_ERRORS as error:
        raise SchemaTooNew(f"the log holds an entry this program cannot read: {error}") from None


def encode_writes(writes: tuple[Write, ...]) -> bytes:
    """Serialize a transaction's row writes."""
    return _encode(writes)


def decode_writes(data: bytes) -> tuple[Write, ...]:
    """Deserialize the row writes from `encode_writes`."""
    return _writes(data)
