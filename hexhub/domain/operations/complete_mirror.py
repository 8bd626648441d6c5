"""The replicated records of the complete mirror: its failures, and the files that it discards."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import settings
from hexhub.schema import CachedFile, DiscardedFill, FillFailure, Setting

BATCH_MAX = 200
"""Rows per call of the functions that take paths or failures."""
DISCARDED_FOR = timedelta(days=30)
"""Each member collects its own garbage, and waits while a voter is unreachable."""
EXPIRED_MAX = 20
CHECKSUM_SIZE = 32


def discard(tx: Transaction, paths: Iterable[str], now: datetime) -> None:
    """Delete those of these files that only the complete mirror needs."""
    rows = _filled(tx, paths)
    for row in rows:
        tx.delete(row)
    if checksums := b"".join(row.checksum for row in rows):
        id = hashlib.sha256(checksums).hexdigest()
        tx.put(DiscardedFill(id=id, checksums=checksums, at=now))


def leave_to_read_ahead(tx: Transaction, paths: Iterable[str]) -> None:
    """Retain files that read-ahead would have fetched too."""
    for row in _filled(tx, paths):
        tx.put(msgspec.structs.replace(row, is_fill=False))


def is_retained(row: CachedFile) -> bool:
    """Whether an offline hub has marked one of the fill's files like an imported one."""
    return row.is_transferred and row.read_ahead_at is not None


def needs_change(row: CachedFile, retain: bool) -> bool:
    """Whether `set_retained` changes a row."""
    return row.is_fill if retain else is_retained(row)


def set_retained(tx: Transaction, paths: Iterable[str], retain: bool) -> None:
    """Mark the fill's files like imported ones, or undo that. They stay unrequested."""
    for path in paths:
        if (row := tx.get(CachedFile, path)) and needs_change(row, retain):
            tx.put(msgspec.structs.replace(row, is_fill=not retain, is_transferred=retain))


def _filled(view: View, paths: Iterable[str]) -> list[CachedFile]:
    return [row for path in paths if (row := view.get(CachedFile, path)) and row.is_fill]


def discarded_checksums(view: View) -> Iterator[bytes]:
    """Yield the objects of the files that `discard` deleted in the last 30 days."""
    for row in view.scan(DiscardedFill):
        for start in range(0, len(row.checksums), CHECKSUM_SIZE):
            yield row.checksums[start : start + CHECKSUM_SIZE]


def expired_discards(view: View, now: datetime) -> list[str]:
    """Return the IDs of the records that garbage collection no longer needs."""
    return [row.id for row in view.scan(DiscardedFill) if now - row.at >= DISCARDED_FOR]


def delete_discards(tx: Transaction, ids: Iterable[str]) -> None:
    """Delete records of `discard`. Pass at most `EXPIRED_MAX`."""
    for id in ids:
        if row := tx.get(DiscardedFill, id):
            tx.delete(row)


def update_failures(
    tx: Transaction, failed: Iterable[FillFailure], ended: Iterable[tuple[str, str]]
) -> None:
    """Store failures, and delete those of these packages and paths."""
    for key in ended:
        if row := tx.get(FillFailure, *key):
            tx.delete(row)
    for row in failed:
        tx.put(row)


def stop_reason(view: View) -> str | None:
    """Return why the responsible member has stopped downloading."""
    return (settings.get(view, settings.FILL_STOP) or b"").decode() or None


def set_stop_reason(tx: Transaction, reason: str | None) -> None:
    """Let every member report a reason that only one of them can see, such as its full volume."""
    if reason is not None:
        tx.put(Setting(name=settings.FILL_STOP, value=reason.encode()))
    elif row := tx.get(Setting, settings.FILL_STOP):
        tx.delete(row)
