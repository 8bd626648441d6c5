"""The optional interface of a backend that stores several objects for the cost of one."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol, runtime_checkable

from hexhub.storage import Spooled


@runtime_checkable
class BatchStorage(Protocol):
    """A storage on each member's own disk."""

    async def keep_many(self, objects: Sequence[Spooled]) -> None:
        """Like `Storage.keep`, for objects in memory. After a failure, some may be stored."""
        ...
