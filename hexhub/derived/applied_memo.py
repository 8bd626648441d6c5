"""Remembers lookups in the tables until the next log entry is applied."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Generic, TypeVar

if TYPE_CHECKING:
    from cluster import Change, Store, View

T = TypeVar("T")

ENTRIES_MAX = 4096


class AppliedMemo(Generic[T]):
    """Needs no invalidation by key, so it is never behind a subscriber or a pending notification.

    It is safe on any thread: a value is stored only with the index that preceded its view.
    """

    def __init__(self, store: Store, read: Callable[[View, str], T]) -> None:
        self._store = store
        self._read = read
        self._state: tuple[int, dict[str, T]] = (-1, {})
        self.close = store.subscribe(self._changed, at_once=True)

    def _changed(self, change: Change) -> None:
        if change.keys is None:  # a resynchronization can return to the same index
            self._state = (-1, {})

    def get(self, key: str) -> T:
        """Return `read(view, key)` for the current rows."""
        applied, (index, values) = self._store.applied, self._state
        if index != applied or len(values) >= ENTRIES_MAX:
            values = {}
            self._state = (applied, values)
        if key not in values:
            with self._store.view() as view:
                values[key] = self._read(view, key)
        return values[key]
