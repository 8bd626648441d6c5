"""Which rows move which change counter, so that values made
from rows can be kept until they change.

Whoever keeps a value notes the counters before reading a view, and may use the value while they
stay the same. A counter moves twice: on the thread that applied a change, before anyone learns of
it, and again once this process has handled it, in case something was made from an older value in
between.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Generic, TypeAlias, TypeVar

from cachetools import LRUCache

from cluster import Change, Record
from hexhub.derived.change_counters import EVERYTHING, NETWORKS, ChangeCounters, Stamp, place
from hexhub.schema import (
    PUBLIC,
    Advisory,
    AllowedName,
    Key,
    KnownNetwork,
    Membership,
    Organization,
    Owner,
    Package,
    Publisher,
    Release,
    ReservedName,
    Rule,
    Session,
    Setting,
    Token,
    User,
)

if TYPE_CHECKING:
    from cluster import Store

Topic: TypeAlias = tuple[str, str]
"""Repository and package; the package is empty for what concerns all packages of a repository."""

OF_A_PACKAGE: frozenset[type[Record]] = frozenset({Package, Release, Owner, Publisher})
OF_EVERYTHING: frozenset[type[Record]] = frozenset(
    {Advisory, AllowedName, Organization, ReservedName, Rule, Setting, User}
)
"""Rows that rarely change and may change any answer. Others, such as counters, change none."""
ROWS_APART: frozenset[type[Record]] = frozenset({Key, Membership, Session, Token})
"""Rows that give permissions to one caller, with a counter for each."""

T = TypeVar("T")

KEPT_MAX = 10_000


class TopicCounters:
    """Moves the counters of a topic when its rows change, and tells whether they have moved since."""

    def __init__(self, store: Store, counters: ChangeCounters | None = None) -> None:
        self.counters = counters or ChangeCounters()
        store.subscribe(self._changed, at_once=True)
        store.subscribe(self._changed)

    def stamp(self, topic: Topic, *more: int) -> Stamp:
        """The current counters of a topic, to be taken before reading its rows.

        `more`: further counters.
        """
        return self.counters.stamp((EVERYTHING, place(*topic), *more))

    def holds(self, stamp: Stamp) -> bool:
        """Whether nothing has changed since."""
        return self.counters.holds(stamp)

    def file_changed(self, path: str) -> None:
        """Invalidate the values derived from a mirrored file."""
        self.counters.move((of_file(path),))

    def forget_all(self) -> None:
        """Make every kept value invalid."""
        self.counters.move((EVERYTHING, NETWORKS))

    def _changed(self, change: Change) -> None:
        self.counters.move(_places(change))


def of_row(record: type[Record], *key: str) -> int:
    """The counter that moves when this row of `ROWS_APART` changes."""
    return place(record.__name__, *key)


def of_file(path: str) -> int:
    """The counter that moves when a mirrored file is replaced or evicted."""
    return place(path)


def _places(change: Change) -> Iterator[int]:
    if change.keys is None:
        yield from (EVERYTHING, NETWORKS)
        return
    for record, key in change.keys:
        if record in OF_A_PACKAGE:
            yield place(key[0], key[1])
            yield place(key[0], "")
            if key[0] != PUBLIC:
                # A name published here is withheld from the upstream's part of the public addresses.
                yield place(PUBLIC, key[1])
        elif record in OF_EVERYTHING:
            yield EVERYTHING
        elif record in ROWS_APART:
            yield of_row(record, *key)
        elif record is KnownNetwork:
            yield NETWORKS


class Memo(Generic[T]):
    """Values made from the rows of a topic, kept until one of these rows changes."""

    def __init__(self, topics: TopicCounters) -> None:
        self._topics = topics
        self._kept: LRUCache[tuple[Topic, str], tuple[Stamp, T]] = LRUCache(KEPT_MAX)

    def get(self, topic: Topic, variant: str, make: Callable[[], T]) -> T:
        """The kept value, else a new one from `make`, which reads a view and does not wait."""
        kept = self._kept.get((topic, variant))
        if kept is not None and self._topics.holds(kept[0]):
            return kept[1]
        stamp = self._topics.stamp(topic)
        value = make()
        self._kept[topic, variant] = (stamp, value)
        return value
