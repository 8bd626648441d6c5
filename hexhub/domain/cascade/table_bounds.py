"""The ways in which the size of a table is bounded. `table_lifecycles` assigns one to each table."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeAlias

from cluster import Record


@dataclass(frozen=True, slots=True)
class AtMost:
    """At most `rows` rows for each row of the table `per`, or in total."""

    rows: int
    per: type[Record] | None = None


@dataclass(frozen=True, slots=True)
class Expires:
    """The background task `task` deletes each row, at the time that `when` describes."""

    task: str
    when: str


@dataclass(frozen=True, slots=True)
class Managed:
    """A row stands for something that `by` creates and can delete. Time alone adds none."""

    by: str


@dataclass(frozen=True, slots=True)
class Accumulates:
    """Each `event` adds a row that nothing prunes. docs/reference/storage.md lists these."""

    event: str


Bound: TypeAlias = AtMost | Expires | Managed | Accumulates
