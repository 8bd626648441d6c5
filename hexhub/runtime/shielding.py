"""Waits for work that continues if its waiter is canceled."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from typing import TypeVar

T = TypeVar("T")


async def shield(work: Awaitable[T]) -> T:
    """Like `asyncio.shield`, but a failure that the work's owner retrieves is not logged.

    Python 3.14 logs a traceback for every failure after a canceled wait, such as each revalidation
    during an upstream outage.
    """
    future = asyncio.ensure_future(work)
    if not future.done():
        await asyncio.wait([future])
    return future.result()
