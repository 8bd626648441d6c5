"""Maps row changes to change counters, to invalidate cached values.

A cache takes a stamp before reading a view, and may use its value while the stamp is current. Each
change increments a counter twice: on the apply thread, before the change is acknowledged, and again
on the event loop, in case a value was built from another stale cache in between.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Generic, TypeAlias, TypeVar

from cachetools import LRUCache

from cluster import Change, Record
from hexhub.derived.change_counters import EVERYTHING, NETWORKS, ChangeCounters, Stamp, slot_for
from hexhub.domain.operations import backups, storage_locations
from hexhub.schema import (
    PUBLIC,
    Advisory,
    AllowedName,
    AllowedSource,
    FormerName,
    Key,
    KnownNetwork,
    MemberSettings,
    Membership,
    NamedUpstream,
    Organization,
    Owner,
    Package,
    Publisher,
    Release,
    ReservedName,
    Revocations,
    Rule,
    Session,
    Setting,
    SourceFile,
    SsoExemption,
    Token,
    User,
)
from hexhub.storage.ownership import ledger

if TYPE_CHECKING:
    from cluster import Store

Topic: TypeAlias = tuple[str, str]
"""Repository and package. An empty package stands for the whole repository."""

PACKAGE_TABLES: frozenset[type[Record]] = frozenset({Package, Release, Owner, Publisher})
GLOBAL_TABLES: frozenset[type[Record]] = frozenset(
    {
        Advisory,
        AllowedName,
        AllowedSource,
        FormerName,
        MemberSettings,
        NamedUpstream,
        Organization,
        ReservedName,
        Revocations,
        Rule,
        Setting,
        SsoExemption,
        User,
    }
)
"""Tables that rarely change but can affect any response. Unlisted tables invalidate nothing."""
PER_ROW_TABLES: frozenset[type[Record]] = frozenset({Key, Membership, Session, SourceFile, Token})
"""Tables whose rows concern a single caller or response. Each row has its own counter."""

T = TypeVar("T")

KEPT_MAX = 10_000


class TopicCounters:
    """Increments a topic's counter when its rows change."""

    def __init__(self, store: Store, counters: ChangeCounters | None = None) -> None:
        self.counters = counters or ChangeCounters()
        store.subscribe(self._changed, at_once=True)
        store.subscribe(self._changed)

    def stamp(self, topic: Topic, *more: int) -> Stamp:
        """Snapshot the counters of a topic and the slots in `more`. Call before reading rows."""
        return self.counters.stamp((EVERYTHING, slot_for(*topic), *more))

    def is_current(self, stamp: Stamp) -> bool:
        """Whether nothing covered by the stamp has changed."""
        return self.counters.is_current(stamp)

    def file_changed(self, path: str) -> None:
        """Invalidate the values derived from a mirrored file."""
        self.counters.increment((file_slot(path),))

    def invalidate_all(self) -> None:
        """Invalidate every cached value."""
        self.counters.increment((EVERYTHING, NETWORKS))

    def _changed(self, change: Change) -> None:
        self.counters.increment(_affected_slots(change))


def row_slot(record: type[Record], *key: str) -> int:
    """Return the counter slot of a row in one of the `PER_ROW_TABLES`."""
    return slot_for(record.__name__, *key)


def file_slot(path: str) -> int:
    """Return the counter slot incremented when a mirrored file is replaced or evicted."""
    return slot_for(path)


def _affected_slots(change: Change) -> Iterator[int]:
    if change.keys is None:
        yield from (EVERYTHING, NETWORKS)
        return
    for record, key in change.keys:
        if record in PACKAGE_TABLES:
            yield slot_for(key[0], key[1])
            yield slot_for(key[0], "")
            if key[0] != PUBLIC:
                # A private package hides the upstream package of the same name.
                yield slot_for(PUBLIC, key[1])
        elif record is Setting and key[0] in (backups.BACKUPS, backups.BACKUP_LEASE):
            continue  # every backup writes these, and no cached value depends on them
        elif record is Setting and (
            key[0].startswith(ledger.PREFIX) or key[0] == storage_locations.LOCATIONS
        ):
            continue
        elif record in GLOBAL_TABLES:
            yield EVERYTHING
        elif record in PER_ROW_TABLES:
            yield row_slot(record, *key)
        elif record is KnownNetwork:
            yield NETWORKS


class Memo(Generic[T]):
    """LRU cache of values derived from a topic's rows, invalidated when those rows change."""

    def __init__(self, topics: TopicCounters) -> None:
        self._topics = topics
        self._cache: LRUCache[tuple[Topic, str], tuple[Stamp, T]] = LRUCache(KEPT_MAX)

    def get(self, topic: Topic, variant: str, make: Callable[[], T]) -> T:
        """Return the cached value. If it is missing or stale, call `make` and cache the result."""
        cached = self._cache.get((topic, variant))
        if cached is not None and self._topics.is_current(cached[0]):
            return cached[1]
        stamp = self._topics.stamp(topic)
        value = make()
        self._cache[topic, variant] = (stamp, value)
        return value
