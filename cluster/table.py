"""Declares tables: a name, a record type, the fields of the key, and indexes.

This file declares and packs keys; it does not read or write.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Generic, TypeVar, dataclass_transform

import msgspec

from cluster.errors import KeyInvalid

if TYPE_CHECKING:
    from cluster.view import Transaction

KEY_BYTES_MAX = 511
"""The longest key that LMDB accepts, including the table's name and separators."""

SEPARATOR = b"\x00"
AFTER = b"\x01"
"""Replaces the last separator of a key: the first key after everything that begins with it."""

NAME = re.compile(r"[a-z][a-z0-9_]{0,31}")


@dataclass_transform(frozen_default=True, field_specifiers=(msgspec.field,))
class Record(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A row. Immutable: change one with `msgspec.structs.replace`.

    Rows outlive the code that wrote them: give new fields a
    default, and never reuse or retype a field.
    """


R = TypeVar("R", bound=Record)


class Index:
    """A secondary index, ordered by these attributes and then by primary key."""

    __slots__ = ("attributes", "name", "prefix")

    def __init__(self, table: str, name: str, attributes: tuple[str, ...]) -> None:
        self.name = name
        self.attributes = attributes
        self.prefix = f"{table}.{name}".encode() + SEPARATOR

    def keys_of(self, record: Record, key: bytes) -> Iterator[bytes]:
        """The keys of this index's rows for a record whose packed key parts are `key`.

        A value of None leaves the record out; a tuple of strings makes a row for each.
        """
        packed = [self.prefix]
        for attribute in self.attributes:
            value = getattr(record, attribute)
            if value is None:
                return
            if isinstance(value, tuple):
                parts = [pack((part,)) for part in dict.fromkeys(value)]
                packed = [head + part for head in packed for part in parts]
            else:
                part = pack((value,))
                packed = [head + part for head in packed]
        for head in packed:
            yield check_key_length(head + key)


class Table(Generic[R]):
    """A declared table. The packed key of each of its rows begins with `prefix`."""

    __slots__ = ("_decode", "_encode", "indexes", "key", "name", "prefix", "record")

    def __init__(
        self,
        name: str,
        record: type[R],
        key: tuple[str, ...],
        indexes: Mapping[str, tuple[str, ...]],
    ) -> None:
        self.name = name
        self.record = record
        self.key = key
        self.prefix = name.encode() + SEPARATOR
        self.indexes = {
            index: Index(name, index, attributes) for index, attributes in indexes.items()
        }
        self._decode = msgspec.msgpack.Decoder(record).decode
        self._encode = msgspec.msgpack.Encoder().encode

    def key_of(self, record: R) -> bytes:
        """The packed primary key of a record. Raises KeyInvalid."""
        return check_key_length(
            self.prefix + pack(tuple([getattr(record, field) for field in self.key]))
        )

    def index_keys_of(self, record: R, key: bytes) -> tuple[bytes, ...]:
        """The keys of all index rows of a record with this packed key."""
        if not self.indexes:
            return ()
        own = key[len(self.prefix) :]
        return tuple(
            found for index in self.indexes.values() for found in index.keys_of(record, own)
        )

    def encode(self, record: R) -> bytes:
        """Serialize a record for storage."""
        return self._encode(record)

    def decode(self, value: bytes) -> R:
        """Deserialize stored bytes into a record of this table."""
        return self._decode(value)


Migration = Callable[["Transaction"], None]


class Schema:
    """The tables of an application, under one schema number.

    Raise the number when the meaning of stored rows changes, and
    register a migration from the number before.

    `oldest_live` is the lowest number of a program that may share a cluster with this one, and
    `oldest_live_version` names that program. Rows of any earlier number still open and migrate.
    """

    def __init__(
        self, number: int = 1, oldest_live: int = 1, oldest_live_version: str = ""
    ) -> None:
        self.number = number
        self.oldest_live = oldest_live
        self.oldest_live_version = oldest_live_version
        self.migrations: dict[int, Migration] = {}
        self._tables: dict[type[Record], Table[Any]] = {}
        self._names: dict[str, Table[Any]] = {}
        self._shape: dict[str, dict[str, list[str]]] | None = None

    def describe_upgrade_paths(self, version: str) -> str:
        """The two ways to reach this program's `version` from one before `oldest_live`."""
        return (
            f"to upgrade without downtime, first install {self.oldest_live_version} on every "
            f"member, including any that runs {version}, and wait for its migration. Otherwise, "
            f"stop all members, install {version} on each, and start them all"
        )

    def table(
        self,
        name: str,
        *,
        key: tuple[str, ...],
        indexes: Mapping[str, tuple[str, ...]] | None = None,
    ) -> Callable[[type[R]], type[R]]:
        """Declare the decorated record as a table.

        `key` names fields of type str. `indexes` maps a name to an ordered tuple of attributes
        (fields or properties) whose values are str, None or, at most one of them, a tuple of str.
        """

        def declare(record: type[R]) -> type[R]:
            _check(name, record, key, indexes or {})
            if name in self._names or record in self._tables:
                raise TypeError(f"table {name!r} or record {record.__name__} is declared twice")
            self._tables[record] = self._names[name] = Table(name, record, key, indexes or {})
            self._shape = None
            return record

        return declare

    def migration(self, number: int) -> Callable[[Migration], Migration]:
        """Register the migration from schema `number - 1` to `number`."""

        def register(migration: Migration) -> Migration:
            if not 1 < number <= self.number or number in self.migrations:
                raise TypeError(f"duplicate or invalid migration {number} for schema {self.number}")
            self.migrations[number] = migration
            return migration

        return register

    def of(self, record: type[R]) -> Table[R]:
        """The table declared for a record type."""
        return self._tables[record]

    def named(self, name: str) -> Table[Any] | None:
        """The table with this name, or None."""
        return self._names.get(name)

    @property
    def shape(self) -> dict[str, dict[str, list[str]]]:
        """The indexes of every table. Stored rows are indexed again when this changes."""
        if self._shape is None:  # a node compares it with that of its rows many times a second
            self._shape = {
                table.name: {index.name: list(index.attributes) for index in table.indexes.values()}
                for table in self
            }
        return self._shape

    def __iter__(self) -> Iterator[Table[Any]]:
        return iter(self._tables.values())


def _check(
    name: str, record: type[Record], key: tuple[str, ...], indexes: Mapping[str, tuple[str, ...]]
) -> None:
    for word in (name, *indexes):
        if not NAME.fullmatch(word):
            raise TypeError(f"{word!r} is not a valid name for a table or an index")
    if not key:
        raise TypeError(f"table {name!r} has no key")
    if unknown := set(key) - set(record.__struct_fields__):
        raise TypeError(f"{record.__name__} has no field {sorted(unknown)}")
    for index, attributes in indexes.items():
        if missing := [one for one in attributes if not hasattr(record, one)]:
            raise TypeError(f"index {index!r}: {record.__name__} has no {missing}")


def pack(parts: tuple[str, ...]) -> bytes:
    """Join key parts so that the bytes sort part by part, each by code point."""
    if not parts:
        return b""
    try:
        packed = "\x00".join(parts).encode() + SEPARATOR
    except UnicodeEncodeError:
        raise KeyInvalid("a key part contains a lone surrogate") from None
    if packed.count(SEPARATOR) != len(parts):
        raise KeyInvalid("a key part contains a NUL")
    return packed


def unpack(packed: bytes) -> tuple[str, ...]:
    """The parts of a packed key, the table's name first."""
    return tuple(packed[:-1].decode().split("\x00"))


def check_key_length(key: bytes) -> bytes:
    """Return the key. Raises KeyInvalid when it is longer than LMDB allows."""
    if len(key) > KEY_BYTES_MAX:
        raise KeyInvalid(f"a key of {len(key)} bytes, more than {KEY_BYTES_MAX}")
    return key


def after(prefix: bytes) -> bytes:
    """The exclusive upper bound of the keys that start with a packed prefix."""
    return prefix[:-1] + AFTER
