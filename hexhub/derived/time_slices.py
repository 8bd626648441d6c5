"""Builds long lists in short time slices, so that the event loop keeps serving requests."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from typing import TYPE_CHECKING, Concatenate, ParamSpec, TypeVar

from hexhub.derived.table_scans import TIME_SLICE_S

if TYPE_CHECKING:
    from cluster import Store, View

T = TypeVar("T")
V = TypeVar("V")
P = ParamSpec("P")


class NotLoaded(Exception):
    """A step needs data that is too slow to read on the event loop. Await `load`, and repeat it."""

    def __init__(self, load: Callable[[], Awaitable[object]]) -> None:
        self.load = load


async def gather(items: Iterable[T], *, turn_s: float = TIME_SLICE_S) -> list[T]:
    """Collect an iterable. Each step must be short, and no view may stay open between steps."""
    found: list[T] = []
    until = time.perf_counter() + turn_s
    for item in items:
        found.append(item)
        if time.perf_counter() >= until:
            await asyncio.sleep(0)
            until = time.perf_counter() + turn_s
    return found


async def iterate(items: Iterable[T]) -> AsyncIterator[T]:
    """Like `gather`, for a loop whose body awaits, but may never suspend."""
    until = time.perf_counter() + TIME_SLICE_S
    for item in items:
        yield item
        if time.perf_counter() >= until:
            await asyncio.sleep(0)
            until = time.perf_counter() + TIME_SLICE_S


async def read_one(
    store: Store, make: Callable[Concatenate[View, P], V], /, *args: P.args, **kwargs: P.kwargs
) -> V:
    """Return the result of `make`. It is repeated in a new view if it raises NotLoaded."""
    while True:
        try:
            with store.view() as view:
                return make(view, *args, **kwargs)
        except NotLoaded as missing:
            await missing.load()


async def read(
    store: Store, items: Iterable[T], make: Callable[[View, T], V], *, turn_s: float = TIME_SLICE_S
) -> list[V]:
    """Return `make(view, item)` for each item. Each time slice opens a new view.

    `make` may raise NotLoaded.
    """
    left = iter(items)
    found: list[V] = []
    while True:
        until = time.perf_counter() + turn_s
        try:
            with store.view() as view:
                for item in left:
                    found.append(make(view, item))
                    if time.perf_counter() >= until:
                        break
                else:
                    return found
        except NotLoaded:
            found.append(await read_one(store, make, item))
        await asyncio.sleep(0)
