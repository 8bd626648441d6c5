"""Cascades deletions, reverts, removals and moves as `table_lifecycles` declares them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import datetime
from functools import cache
from itertools import takewhile
from typing import Literal

import msgspec

from cluster import Record, Transaction, View
from hexhub.domain.cascade.table_lifecycles import (
    LIFECYCLES,
    Action,
    ChildOf,
    Context,
    Effect,
    OfPackage,
    Refuse,
)
from hexhub.domain.core.budget import Budget
from hexhub.domain.operations.batches import Batch
from hexhub.errors import Invalid
from hexhub.schema import (
    PUBLIC,
    ExpiredRelease,
    Package,
    PublishingRules,
    Release,
    Retention,
    StagedRelease,
    schema,
)

PackageEvent = Literal["revert_public", "revert_private", "remove", "move"]

_LEFT_BY_OLD_REVERTS = (PublishingRules, Retention, StagedRelease, ExpiredRelease)


def delete(tx: Transaction, row: Record, now: datetime, *, keep: tuple[type, ...] = ()) -> None:
    """Delete a row and apply the declared action to each of its children.

    The caller is responsible for the children in the tables `keep`.
    """
    for link, child in _child_rows(tx, row, keep):
        _apply(tx, link.delete, child, Context(now))
    tx.delete(row)


def delete_children(tx: Transaction, parent: Record, now: datetime, budget: Budget) -> int:
    """Cascade one batch of a deleted row's children. Returns their number."""
    count = 0
    for link, child in budget.take(_child_rows(tx, parent)):
        _apply(tx, link.delete, child, Context(now))
        count += 1
    return count


def _child_rows(
    view: View, row: Record, keep: tuple[type, ...] = ()
) -> Iterator[tuple[ChildOf, Record]]:
    for table, link in _children(type(row)):
        if table in keep:
            continue
        values = map(link.format_key, _key(row))
        for child in _select(view, table, dict(zip(link.fields, values, strict=True))):
            yield link, child


def check_move(view: View, repository: str, name: str, target: str) -> None:
    """Raise Invalid if a table refuses to move this package."""
    for table, link in _package_tables():
        if isinstance(link.move, Refuse) and any(
            any(_select(view, table, {"repository": each, link.name_field: name}))
            for each in (repository, target)
        ):
            raise Invalid({"name": link.move.message})


def cascade_package(
    tx: Transaction,
    event: PackageEvent,
    repository: str,
    name: str,
    now: datetime,
    target: str = "",
) -> None:
    """Apply an event to the settings of a package name, such as its owners.

    The caller writes the `Package` row, and continues with `cascade_versions`.
    """
    for table, link in _package_tables():
        if not _has_versions(table) and (action := getattr(link, event)) is not Effect.KEEP:
            for row in list(_select(tx, table, {"repository": repository, link.name_field: name})):
                _apply(tx, action, row, Context(now, target))


def cascade_versions(
    tx: Transaction, event: PackageEvent, repository: str, name: str, batch: Batch, target: str = ""
) -> None:
    """Apply an event to one batch of the rows that belong to a package's versions.

    Every action deletes its row, so the next batch needs no position. The caller copies the rows
    that are declared as COPY.
    """
    context = Context(batch.now, target)
    # A move that began beside a 0.3.0 member, which ignored its lock, may find the name reused.
    is_reused = event == "move" and tx.get(Package, repository, name) is not None
    for table, link in _version_tables(event):
        rows = tx.scan(table, repository, name)
        if is_reused:
            rows = (row for row in rows if tx.get(Release, *_key(row)[:3]) is None)
        for row in batch.take(rows):
            # After a move, the release may already have been deleted in the target.
            is_obsolete = event == "move" and tx.get(Release, target, *_key(row)[1:3]) is None
            _apply(tx, link.remove if is_obsolete else getattr(link, event), row, context)
            batch.done += 1
        if batch.has_more:
            return


def count_versions(view: View, event: PackageEvent, repository: str, name: str) -> int:
    """The number of rows that `cascade_versions` will process. This adds no conflict check."""
    return sum(view.revision(table, repository, name)[0] for table, _ in _version_tables(event))


def _has_versions(table: type[Record]) -> bool:
    return schema.of(table).key[:3] == ("repository", "package", "version")


@cache
def _version_tables(event: PackageEvent) -> list[tuple[type[Record], OfPackage]]:
    return [
        (table, link)
        for table, link in _package_tables()
        if _has_versions(table)
        and (action := getattr(link, event)) not in (Effect.KEEP, Effect.COPY)
        and not isinstance(action, Refuse)
    ]


def clear_unowned_name(tx: Transaction, repository: str, name: str, now: datetime) -> None:
    """Before a public name gets a new owner, delete the rows that a revert by 0.1.0 left behind.

    Rows that the operator configured in advance are kept.
    """
    if repository != PUBLIC or tx.get(Package, repository, name) is not None:
        return
    for table, link in _package_tables():
        if table in _LEFT_BY_OLD_REVERTS:
            for row in list(tx.scan(table, repository, name)):
                if not (isinstance(row, PublishingRules | Retention) and row.preconfigured):
                    _apply(tx, link.revert_public, row, Context(now))


def _apply(tx: Transaction, action: Action, row: Record, context: Context) -> None:
    assert not isinstance(action, Refuse), "check_move has refused the move"
    if not isinstance(action, Effect):
        action(tx, row, context)
    elif action is Effect.DELETE:
        delete(tx, row, context.now)
    elif action is Effect.MOVE:
        tx.delete(row)
        tx.put(msgspec.structs.replace(row, repository=context.target))


@cache
def _children(parent: type) -> list[tuple[type[Record], ChildOf]]:
    return [
        (table, link)
        for table, links in LIFECYCLES.items()
        for link in links
        if isinstance(link, ChildOf) and link.parent is parent and link.delete is not Effect.KEEP
    ]


@cache
def _package_tables() -> list[tuple[type[Record], OfPackage]]:
    return [
        (table, link)
        for table, links in LIFECYCLES.items()
        for link in links
        if isinstance(link, OfPackage)
    ]


def _key(row: Record) -> tuple[str, ...]:
    return tuple(getattr(row, field) for field in schema.of(type(row)).key)


def _select(view: View, record: type[Record], where: Mapping[str, str]) -> Iterator[Record]:
    """The rows with these field values."""
    rows = _narrowest_scan(view, record, where)
    return (row for row in rows if all(getattr(row, field) == where[field] for field in where))


def _narrowest_scan(view: View, record: type[Record], where: Mapping[str, str]) -> Iterator[Record]:
    """Scan by the primary key or an index that starts with the fields, else the whole table."""

    def prefix(fields: tuple[str, ...]) -> list[str]:
        return [where[field] for field in takewhile(where.__contains__, fields)]

    table = schema.of(record)
    if not prefix(table.key):
        for index in table.indexes.values():
            if values := prefix(index.attributes):
                return view.find(record, index.name, *values)
    return view.scan(record, *prefix(table.key))
