"""Sorted lists of packages that stay sorted while single packages change."""

from __future__ import annotations

import heapq
from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from typing import Any, Generic, Protocol, TypeAlias, TypeVar

from hexhub.schema import PUBLIC

T = TypeVar("T")

Key: TypeAlias = tuple[Any, ...]

RECENT_MIN, RECENT_MAX = 200, 400


class Sortable(Protocol):
    """The fields that packages are sorted by."""

    @property
    def repository(self) -> str: ...
    @property
    def name(self) -> str: ...
    @property
    def created_at(self) -> datetime: ...
    @property
    def updated_at(self) -> datetime: ...
    @property
    def recent_downloads(self) -> int: ...
    @property
    def total_downloads(self) -> int: ...


def sort_key(sort: str) -> Callable[[Sortable], Key]:
    """Return the key function for a sort order. Name and repository break ties."""
    match sort:
        case "recent_downloads":
            return lambda each: (-each.recent_downloads, *_by_name(each))
        case "total_downloads":
            return lambda each: (-each.total_downloads, *_by_name(each))
        case "inserted_at":
            return lambda each: (-each.created_at.timestamp(), *_by_name(each))
        case "updated_at":
            return lambda each: (-each.updated_at.timestamp(), *_by_name(each))
        case "updated_after":
            return lambda each: (each.updated_at.timestamp(), *_by_name(each))
    return _by_name


def _by_name(each: Sortable) -> Key:
    return (each.name, each.repository != PUBLIC, each.repository)


class Order(Generic[T]):
    """Values sorted by a unique key."""

    def __init__(self, values: Iterable[T], key: Callable[[T], Key]) -> None:
        self._key = key
        self.values = sorted(values, key=key)
        self._keys = [key(each) for each in self.values]

    def update(self, before: T | None, after: T | None) -> None:
        """Replace a value. Pass None as `before` to insert, or as `after` to delete."""
        if before is not None:
            at = bisect_left(self._keys, self._key(before))
            del self._keys[at], self.values[at]
        if after is not None:
            key = self._key(after)
            at = bisect_left(self._keys, key)
            self._keys.insert(at, key)
            self.values.insert(at, after)


class Recent(Generic[T]):
    """A bounded list of the newest values, newest first. Rebuild it when `exhausted`."""

    def __init__(self, values: Iterable[T], moment: Callable[[T], datetime]) -> None:
        self._moment = moment
        self.values = heapq.nlargest(RECENT_MAX, values, key=moment)
        self.complete = len(self.values) < RECENT_MAX
        """Whether the list is untruncated."""

    @property
    def exhausted(self) -> bool:
        """Whether removals have left a truncated list too short."""
        return not self.complete and len(self.values) < RECENT_MIN

    def update(self, before: Sequence[T], after: Sequence[T]) -> None:
        """Replace the values `before` with `after`, retaining the newest RECENT_MAX."""
        oldest = None if self.complete or not self.values else self._moment(self.values[-1])
        gone = set(before)
        retained = [each for each in self.values if each not in gone]
        retained += [each for each in after if oldest is None or self._moment(each) >= oldest]
        retained.sort(key=self._moment, reverse=True)
        if len(retained) > RECENT_MAX:
            self.complete = False
        self.values = retained[:RECENT_MAX]
