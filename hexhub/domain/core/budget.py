"""Bounds one batch of work by the size of its transaction, reads included.

Audit chaining and credential cleanup use a `Budget` without an `Operation`. Their unprocessed rows
are the queue, so they need no stored position.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TypeVar

from cluster import Transaction

T = TypeVar("T")

BATCH_SIZE = 96 * 1024
"""In bytes. Every node notifies its caches of each row of a batch without yielding."""


class Budget:
    """Counts the bytes that a transaction adds from its first item on.

    The first item is always allowed, so every batch makes progress.
    """

    def __init__(self, tx: Transaction, size: int | None = None) -> None:
        self._tx = tx
        self._size = BATCH_SIZE if size is None else size
        self._end: int | None = None
        self._deferred = 0
        self.has_more = False
        """Whether `take` withheld an item, so that another batch is needed."""

    def take(self, items: Iterable[T]) -> Iterator[T]:
        """Yield items while the transaction has room. Calls may be nested or repeated."""
        for item in items:
            if not self.reserve():
                self.has_more = True
                return
            yield item

    def add(self, size: int) -> None:
        """Count bytes that the transaction will write after its last item."""
        self._deferred += size

    def reserve(self) -> bool:
        """Whether there is room for another item. The first call starts the count."""
        if self._end is None:
            self._end = self._tx.size + self._size
        return self._tx.size + self._deferred < self._end
