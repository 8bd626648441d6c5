"""Schema migrations: take a snapshot, fill new indexes, then convert the rows atomically."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

import msgspec

from cluster.errors import Conflict, SchemaTooNew
from cluster.storage import log_entries, state_machine
from cluster.storage.state import State
from cluster.storage.state_machine import Outcome
from cluster.store import DEADLINE_SECONDS, Store
from cluster.table import SEPARATOR, Schema, Table, after
from cluster.view import Transaction

PART_BYTES_MAX = 512 * 1024
ATTEMPTS_MAX = 10
BACKFILL_BYTES_MAX = 128 * 1024

_encode_shape = msgspec.msgpack.Encoder(order="sorted").encode
_decode_shape = msgspec.msgpack.Decoder(dict[str, dict[str, list[str]]]).decode


def check_schema_supported(stored: int, schema: Schema) -> None:
    """Raise SchemaTooNew when the rows have a higher schema number than the code."""
    if stored > schema.number:
        raise SchemaTooNew(
            f"the data is at schema {stored}, this program knows {schema.number}: "
            "start the newer version, or restore a snapshot taken before the upgrade"
        )


def pending_steps(
    stored: int, shape: bytes, schema: Schema
) -> tuple[tuple[int, ...], tuple[str, ...]]:
    """The schema numbers to migrate to, and the tables whose indexes must be rebuilt."""
    if not stored:
        return (), ()
    before = _decode_shape(shape)
    now = schema.shape
    numbers = tuple(n for n in range(stored + 1, schema.number + 1) if n in schema.migrations)
    return numbers, tuple(
        table.name for table in schema if before.get(table.name, {}) != now[table.name]
    )


def is_current(state: State, schema: Schema) -> bool:
    """Whether the rows have the schema of the code."""
    return state.read_schema() == (schema.number, _encode_shape(schema.shape))


async def migrate(store: Store, state: State, snapshot: Callable[[], Awaitable[object]]) -> None:
    """Run the missing migrations and rebuild changed indexes.

    The result becomes visible atomically. A crash before that leaves the old rows unchanged.
    Other members keep writing meanwhile, so it runs again if a table that it used has changed.
    An index that was only added is filled beforehand, so a busy table cannot delay the migration.
    """
    schema = store.schema
    stored, shape = state.read_schema()
    check_schema_supported(stored, schema)
    wanted = _encode_shape(schema.shape)
    if (stored, shape) == (schema.number, wanted):
        return
    if stored:
        await snapshot()
    for table in _reindexed_tables(stored, shape, schema, only_added=True):
        await _backfill(store, state, table)
    for _ in range(ATTEMPTS_MAX):
        writes, unchanged = await asyncio.to_thread(_convert, state, schema)
        if await _propose(store, writes, unchanged, schema.number, wanted):
            return
    raise Conflict(f"concurrent writes interrupted the migration to schema {schema.number}")


def _reindexed_tables(
    stored: int, shape: bytes, schema: Schema, *, only_added: bool
) -> list[Table[Any]]:
    """The tables that only gained indexes, or those with an index that changed or was removed."""
    _, indexed = pending_steps(stored, shape, schema)
    return [
        table
        for table in schema
        if table.name in indexed
        and only_added
        == (_decode_shape(shape).get(table.name, {}).items() <= schema.shape[table.name].items())
    ]


async def _backfill(store: Store, state: State, table: Table[Any]) -> None:
    """Add a table's missing index rows in small commits that change no record.

    Every member runs the new schema by now and indexes the rows that it writes. A commit therefore
    depends only on its own rows. The index is complete when a whole pass finds nothing to add.
    """
    for _ in range(ATTEMPTS_MAX):
        start, limit, complete = table.prefix, BACKFILL_BYTES_MAX, True
        while commit := await asyncio.to_thread(_next_backfill, state, table, start, limit):
            complete = False
            deadline = asyncio.get_running_loop().time() + DEADLINE_SECONDS
            if await store.propose(commit, deadline) is Outcome.COMMITTED or not commit.writes[1:]:
                start, limit = commit.writes[-1].key + b"\x00", min(2 * limit, BACKFILL_BYTES_MAX)
            else:  # a smaller commit is less likely to include a row that is being written
                limit //= 2
        if complete:
            return
    raise Conflict(f"concurrent writes interrupted the indexing of the table {table.name}")


def _next_backfill(
    state: State, table: Table[Any], start: bytes, limit: int
) -> log_entries.Commit | None:
    """The commit that indexes the next rows from `start` that lack an index row, if any."""
    points, writes, size = [], [], 0
    rows = state.read()
    try:
        for key, row in rows.scan(start, after(table.prefix)):
            value = state_machine.record_of(row)
            index_keys = table.index_keys_of(table.decode(value), key)
            if {stored for stored, _ in state_machine.index_rows(key, row)} == set(index_keys):
                continue
            points.append(log_entries.Point(key, state_machine.changed_at(row)))
            writes.append(log_entries.Write(key, value, index_keys))
            size += 2 * len(key) + len(value) + sum(map(len, index_keys))
            if size >= limit:
                break
    finally:
        rows.leave()
    return log_entries.Commit(tuple(points), (), tuple(writes)) if writes else None


def _convert(
    state: State, schema: Schema
) -> tuple[tuple[log_entries.Write, ...], tuple[log_entries.Range, ...]]:
    """The writes of the migration, and the revision of every table that it used."""
    stored, shape = state.read_schema()
    numbers, _ = pending_steps(stored, shape, schema)
    with Transaction(state.read, schema) as tx:
        for number in numbers:
            schema.migrations[number](tx)
        for table in _reindexed_tables(stored, shape, schema, only_added=False):
            for record in tx.scan(table.record):
                tx.put(record)
        # Whole tables, because a list of all rows that were read may not fit into one entry.
        used = {key.partition(SEPARATOR)[0].partition(b".")[0].decode() for key in tx.used_keys()}
        return tx.writes(), tuple(
            log_entries.Range(table.prefix, after(table.prefix), *tx.revision(table.record))
            for table in schema
            if table.name in used
        )


async def _propose(
    store: Store,
    writes: tuple[log_entries.Write, ...],
    unchanged: tuple[log_entries.Range, ...],
    number: int,
    shape: bytes,
) -> bool:
    migration = secrets.token_bytes(16)
    commands: list[log_entries.Command] = [
        log_entries.Stage(migration, at, part) for at, part in enumerate(_parts(writes))
    ]
    commands.append(log_entries.Migrate(migration, len(commands), number, shape, unchanged))
    deadline = asyncio.get_running_loop().time() + DEADLINE_SECONDS * len(commands)
    for command in commands:
        if await store.propose(command, deadline) is not Outcome.COMMITTED:
            return False
    return True


def _parts(writes: tuple[log_entries.Write, ...]) -> Iterator[tuple[log_entries.Write, ...]]:
    part: list[log_entries.Write] = []
    size = 0
    for write in writes:
        part.append(write)
        size += len(write.key) + len(write.value or b"") + sum(map(len, write.index_keys))
        if size >= PART_BYTES_MAX:
            yield tuple(part)
            part, size = [], 0
    if part:
        yield tuple(part)
