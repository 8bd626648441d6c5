"""Scans large tables in time slices or on a thread, so that the event loop keeps serving requests."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Iterable
from typing import TYPE_CHECKING, Concatenate, ParamSpec, TypeAlias, TypeVar

from cluster import Change, Record
from hexhub.domain.core import objects

if TYPE_CHECKING:
    from cluster import Store, View

R = TypeVar("R", bound=Record)
T = TypeVar("T")
P = ParamSpec("P")
RowKey: TypeAlias = tuple[type[Record], tuple[str, ...]]

TIME_SLICE_S = 0.002
"""Length of a time slice."""
PAUSE_S = 0.03
"""Pause between the slices of a background scan. Several scans may run concurrently."""
REREAD_MAX = 500
"""More rows than this are read again on a thread if they change during a scan."""


async def rows(
    store: Store, record: type[R], *, pause_s: float | None = None
) -> AsyncIterator[list[R]]:
    """Yield a table's rows in batches, in key order. Concurrent changes may or may not be seen.

    `pause_s` defaults to PAUSE_S. Pass a smaller value when a client is waiting.
    """
    fields = store.schema.of(record).key
    after: tuple[str, ...] | None = None
    while True:
        found: list[R] = []
        until = time.perf_counter() + TIME_SLICE_S
        with store.view() as view:
            for row in view.scan(record, after=after):
                found.append(row)
                if time.perf_counter() >= until:
                    break
        if not found:
            return
        after = tuple(getattr(found[-1], field) for field in fields)
        yield found
        await asyncio.sleep(PAUSE_S if pause_s is None else pause_s)


async def collect_rows(
    store: Store,
    record: type[R],
    *prefix: str,
    index: str | None = None,
    after: tuple[str, ...] | None = None,
    limit: int | None = None,
) -> list[R]:
    """Collect `View.scan`, or `View.find` for an `index`, in time slices without pauses."""
    table = store.schema.of(record)
    fields = (*(table.indexes[index].attributes if index else ()), *table.key)
    found: list[R] = []
    while True:
        until = time.perf_counter() + TIME_SLICE_S
        with store.view() as view:
            rows = (
                view.find(record, index, *prefix, after=after)
                if index
                else view.scan(record, *prefix, after=after)
            )
            for row in rows:
                found.append(row)
                if len(found) == limit:
                    return found
                if time.perf_counter() >= until:
                    break
            else:
                return found
        after = tuple(getattr(found[-1], field) for field in fields)
        await asyncio.sleep(0)


async def read_in_thread(
    store: Store, read: Callable[Concatenate[View, P], T], /, *args: P.args, **kwargs: P.kwargs
) -> T:
    """Run a slow `read` on a thread, in one consistent view."""

    def run() -> T:
        with store.view() as view:
            return read(view, *args, **kwargs)

    return await asyncio.to_thread(run)


async def referenced_objects(
    store: Store, *, settle_s: float, of: objects.Selector = objects.checksums_of
) -> set[bytes]:
    """Return a superset of the checksums of all objects referenced when this returns.

    A reference may move from a row that was not read yet to one that was: rows that changed during
    the scan are read again at its end. Before that it waits for `settle_s`, since a change can
    become visible a moment before its notification.
    """
    keep: set[bytes] = set()
    changed: set[RowKey] = set()
    everything = False

    def note(change: Change) -> None:
        nonlocal everything
        if change.keys is None:
            everything = True
        else:
            changed.update(each for each in change.keys if each[0] in objects.REFERENCING_TABLES)

    def reread(view: View, keys: Iterable[RowKey] | None) -> None:
        if keys is None:
            keep.update(objects.referenced_checksums(view, of))
        for record, key in keys or ():
            keep.update(of(view.get(record, *key)))

    end = store.subscribe(note)
    try:
        for carrier in objects.REFERENCING_TABLES:
            async for found in rows(store, carrier):
                for row in found:
                    keep.update(of(row))
        while everything or len(changed) > REREAD_MAX:
            keys, changed, everything = None if everything else changed, set(), False
            await read_in_thread(store, reread, keys)
        await asyncio.sleep(settle_s)
    finally:
        end()
    with store.view() as view:
        reread(view, None if everything else changed)
    return keep
