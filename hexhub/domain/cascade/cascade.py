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
from hexhub.errors import Invalid
from hexhub.schema import (
    PUBLIC,
    ExpiredRelease,
    Package,
    PublishingRules,
    Retention,
    StagedRelease,
    schema,
)

PackageEvent = Literal["revert_public", "revert_private", "remove", "move"]

_LEFT_BY_OLD_REVERTS = (PublishingRules, Retention, StagedRelease, ExpiredRelease)


def delete(tx: Transaction, row: Record, now: datetime) -> None:
    """Delete a row and apply the declared action to each of its children."""
    for table, link in _children(type(row)):
        values = (link.prefix + part for part in _key(row))
        for child in _select(tx, table, dict(zip(link.fields, values, strict=True))):
            _apply(tx, link.delete, child, Context(now))
    tx.delete(row)


def cascade_package(
    tx: Transaction,
    event: PackageEvent,
    repository: str,
    name: str,
    now: datetime,
    target: str = "",
) -> None:
    """Apply an event to the rows of a package name. The caller writes the `Package` row.

    Raises Invalid if a table refuses the event.
    """
    for table, link in _package_tables():
        action = getattr(link, event)
        if action is Effect.KEEP:
            continue
        rows = _select(tx, table, {"repository": repository, link.name_field: name})
        if isinstance(action, Refuse):
            rows += _select(tx, table, {"repository": target, link.name_field: name})
        for row in rows:
            _apply(tx, action, row, Context(now, target))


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
    if isinstance(action, Refuse):
        raise Invalid({"name": action.message})
    if not isinstance(action, Effect):
        action(tx, row, context)
    elif action is Effect.DELETE:
        delete(tx, row, context.now)
    elif action is Effect.MOVE:
        tx.delete(row)
        tx.put(msgspec.structs.replace(row, repository=context.target))
    elif action is Effect.COPY:
        copy = msgspec.structs.replace(row, repository=context.target)
        if tx.get(type(row), *_key(copy)) is None:
            tx.put(copy)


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


def _select(view: View, record: type[Record], where: Mapping[str, str]) -> list[Record]:
    """The rows with these field values."""
    rows = _narrowest_scan(view, record, where)
    return [row for row in rows if all(getattr(row, field) == where[field] for field in where)]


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
