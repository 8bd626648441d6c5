"""Stores the objects of a restore, in a bucket that a running hub may also use."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any

from hexhub.errors import NotFound
from hexhub.storage import Spooled, Storage
from hexhub.storage.backends import layers_of
from hexhub.storage.damage import Damaged

StoreObject = Callable[[Spooled], Coroutine[Any, Any, None]]


async def store_object(storage: Storage, spooled: Spooled) -> None:
    """Leave an intact object unchanged: an upload would add a version, with this node's encryption."""
    if (bucket := layers_of(storage).bucket) is not None:
        with suppress(NotFound, Damaged):
            if await bucket.verify(spooled.checksum) == spooled.size:
                return
    await storage.keep(spooled)
