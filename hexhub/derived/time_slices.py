"""Builds long lists in short time slices, so that the event loop keeps serving requests."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, TypeVar

from hexhub.derived.table_scans import TIME_SLICE_S

if TYPE_CHECKING:
    from cluster import Store, View

T = TypeVar("T")
V = TypeVar("V")


async def gather(items: Iterable[T], *, turn_s: float = TIME_SLICE_S) -> list[T]:
    """Collect an iterable. Each step must be short, and no view may stay open between steps."""
    found: list[T] = []
    until = time.monotonic() + turn_s
    for item in items:
        found.append(item)
        if time.monotonic() >= until:
            await asyncio.sleep(0)
            until = time.monotonic() + turn_s
    return found


async def read(
    store: Store, items: Iterable[T], make: Callable[[View, T], V], *, turn_s: float = TIME_SLICE_S
) -> list[V]:
    """Return `make(view, item)` for each item. Each time slice opens a new view."""
    left = iter(items)
    found: list[V] = []
    while True:
        until = time.monotonic() + turn_s
        with store.view() as view:
            for item in left:
                found.append(make(view, item))
                if time.monotonic() >= until:
                    break
            else:
                return found
        await asyncio.sleep(0)
