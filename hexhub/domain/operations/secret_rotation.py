"""Re-encrypts stored secrets with another root secret, and finds those that cannot be decrypted."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

import msgspec

from cluster import Record, Transaction, View
from hexhub.domain.core import encryption, settings
from hexhub.domain.operations import upstreams
from hexhub.domain.webhooks import webhooks
from hexhub.formats.crypto import sealed
from hexhub.schema import Hook, Identity, NamedUpstream, Setting, SetUpPart, TwoFactor

SECOND_FACTORS = "second factors"
"""Purpose of the key that is derived for TOTP secrets, webhooks and upstream keys."""
SECOND_FACTOR = "second factor"
REFRESH_TOKEN = "refresh token"
BATCH_BYTES = 384 * 1024
"""Well below the size limit of a transaction, which the tokens of a large hub exceed."""
KEY_OVERHEAD = 32
"""Bytes for a key's table name and encoding."""

Nonce = Callable[[], bytes]


@dataclass(frozen=True, slots=True)
class EncryptedTable:
    """A table with encrypted fields. Each field holds a value, a tuple of values, or None."""

    record: type[Record]
    key: tuple[str, ...]
    fields: tuple[str, ...]
    purpose: str
    derived_key: bool = True

    def encryption_key(self, root: bytes) -> bytes:
        """Return the key for this table's values: the root secret, or a key derived from it."""
        return sealed.derive_key(root, SECOND_FACTORS) if self.derived_key else root

    def values(self, row: Record) -> Iterator[bytes]:
        """Yield every encrypted value in a row."""
        for field in self.fields:
            value = getattr(row, field)
            if value is not None:
                yield from value if isinstance(value, tuple) else (value,)


TABLES = (
    EncryptedTable(TwoFactor, ("username",), ("secret",), SECOND_FACTOR),
    EncryptedTable(Hook, ("organization", "id"), ("url", "secrets"), webhooks.PURPOSE),
    EncryptedTable(SetUpPart, ("id", "n"), ("data",), webhooks.PURPOSE),
    EncryptedTable(Identity, ("id",), ("refresh_token",), REFRESH_TOKEN, derived_key=False),
    EncryptedTable(NamedUpstream, ("name",), ("auth_key",), upstreams.PURPOSE),
)
RowKey = tuple[EncryptedTable, tuple[str, ...]]
_BY_RECORD = {table.record: table for table in TABLES}


def reject_stale_values(root: bytes, tx: Transaction) -> None:
    """Raise StaleRootSecret if a transaction adds a value encrypted with a rotated `root`.

    The store runs this for every transaction, with this node's root secret. A rotation writes
    values of another secret, and other writers may retain the values that a row already has.
    """
    for old, new in tx.changed_rows(_BY_RECORD):
        if new is None:
            continue
        table = _BY_RECORD[type(new)]
        added = set(table.values(new)).difference(table.values(old) if old else ())
        if added and not encryption.is_current(tx, root):
            key = table.encryption_key(root)
            if any(encryption.decrypt(key, table.purpose, value) is not None for value in added):
                raise encryption.StaleRootSecret


def unreadable(view: View, root: bytes) -> Iterator[tuple[EncryptedTable, Record]]:
    """Yield the rows with a value that `root` does not decrypt."""
    for table in TABLES:
        key = table.encryption_key(root)
        for row in view.scan(table.record):
            if any(encryption.decrypt(key, table.purpose, v) is None for v in table.values(row)):
                yield table, row


def batches(view: View, root: bytes) -> Iterator[list[RowKey]]:
    """Group the rows that `root` does not decrypt so that each group fits into a transaction."""
    batch: list[RowKey] = []
    size = 0
    for table, row in unreadable(view, root):
        key = tuple(getattr(row, part) for part in table.key)
        # The transaction also holds the key as a read, as a write and in an index.
        row_size = len(msgspec.msgpack.encode(row)) + 3 * (len("".join(key)) + KEY_OVERHEAD)
        if batch and size + row_size > BATCH_BYTES:
            yield batch
            batch, size = [], 0
        batch.append((table, key))
        size += row_size
    if batch:
        yield batch


def rewrap(tx: Transaction, old: bytes, new: bytes, nonce: Nonce) -> int:
    """Make `new` the current root secret and re-encrypt the first batch. Returns the row count.

    `nonce` returns 12 random bytes. Repeating a rotation is harmless. Raises StaleRootSecret.
    """
    count = 0
    if not encryption.is_current(tx, new):
        encryption.require_current(tx, old)
        for name in (settings.SIGNING_KEY, settings.HASHING_KEY):
            if (stored := settings.get(tx, name)) is not None:
                plain = sealed.unwrap(old, name, stored)
                value = sealed.wrap(new, name, plain, nonce(), tx.schema_number)
                tx.put(Setting(name=name, value=value))
                count += 1
    return count + reencrypt(tx, next(batches(tx, new), []), old, new, nonce)


def reencrypt(tx: Transaction, rows: Iterable[RowKey], old: bytes, new: bytes, nonce: Nonce) -> int:
    """Re-encrypt the values that `old` decrypts. Returns the number of changed rows.

    Values of other generations are left intact, so that they can still be repaired.
    """
    encryption.require_current(tx, new)

    def convert(table: EncryptedTable, value: object) -> object:
        if isinstance(value, tuple):
            return tuple(convert(table, each) for each in value)
        if not isinstance(value, bytes):
            return value
        plain = encryption.decrypt(table.encryption_key(old), table.purpose, value)
        if plain is None:
            return value
        return sealed.wrap(
            table.encryption_key(new), table.purpose, plain, nonce(), tx.schema_number
        )

    count = 0
    for table, key in rows:
        if (row := tx.get(table.record, *key)) is not None:
            fields = {field: convert(table, getattr(row, field)) for field in table.fields}
            if (changed := msgspec.structs.replace(row, **fields)) != row:
                tx.put(changed)
                count += 1
    return count
