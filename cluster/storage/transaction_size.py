"""The encoded size of a transaction: its limit, upper bounds for its parts, and its main table."""

from __future__ import annotations

from collections import Counter
from typing import Final

from cluster.storage import log_entries
from cluster.table import SEPARATOR

LIMIT: Final = 1024 * 1024

# The constants below are the longest MessagePack headers and integers of each structure.
EMPTY: Final = 40


def of_point(key: bytes) -> int:
    """An upper bound for the bytes that reading one row adds."""
    return 13 + len(key)


def of_range(start: bytes, stop: bytes) -> int:
    """An upper bound for the bytes that a scan adds, regardless of its number of rows."""
    return 21 + len(start) + len(stop)


def of_write(key: bytes, value: bytes | None, index_keys: tuple[bytes, ...]) -> int:
    """An upper bound for the bytes that writing or deleting one row adds."""
    return 12 + len(key) + len(value or b"") + sum(3 + len(each) for each in index_keys)


def largest_table(commit: log_entries.Commit) -> str:
    """The name of the table whose reads and writes take the most bytes."""
    sizes: Counter[bytes] = Counter()
    for point in commit.points:
        sizes[_table_of(point.key)] += of_point(point.key)
    for scanned in commit.ranges:
        sizes[_table_of(scanned.start)] += of_range(scanned.start, scanned.stop)
    for write in commit.writes:
        sizes[_table_of(write.key)] += of_write(write.key, write.value, write.index_keys)
    return sizes.most_common(1)[0][0].decode()


def _table_of(key: bytes) -> bytes:
    """The keys of an index start with `table.index`."""
    return key.partition(SEPARATOR)[0].partition(b".")[0]
