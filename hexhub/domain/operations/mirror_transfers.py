"""Records the imported exports of a complete mirror, to resume one and to find a skipped one."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from itertools import takewhile

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.core import audit
from hexhub.domain.core.audit import Origin
from hexhub.formats.text.plurals import pluralize
from hexhub.formats.text.times import format_time
from hexhub.schema import AbsentFile, MirrorTransfer

PATH_LENGTH_MAX = 400
"""Keys of `AbsentFile` are truncated to this, because the upstream can list any version."""


@dataclass(frozen=True, slots=True)
class TransferState:
    """The newest transfer, and the names of those that it needs and the hub lacks, oldest first."""

    newest: MirrorTransfer
    missing: list[str]
    base: MirrorTransfer | None
    """The newest transfer that was imported whole, with all that it needs, or else a first one."""
    is_base_partial: bool

    def describe(self, now: datetime) -> str:
        """Return one sentence without its capital letter and period."""
        newest, days = self.newest, max(0, (now - self.newest.created_at).days)
        age = f"{pluralize(days, 'day')} old" if days else "less than a day old"
        text = f"{newest.name} of {format_time(newest.created_at)}, {age}"
        if self.missing:
            text += f"; skipped or imported only in part: {', '.join(self.missing)}"
        return text


def begin(tx: Transaction, origin: Origin, transfer: MirrorTransfer, now: datetime) -> int:
    """Record a transfer, and return how many of its batches to skip.

    A finished one starts over, which replaces any file that was lost or evicted since.
    """
    audit.record(tx, origin, "mirror.import", {"name": transfer.name, "id": transfer.id}, now)
    if (old := tx.get(MirrorTransfer, transfer.id)) is None:
        tx.put(transfer)
    return old.imported if old and old.imported < old.batches else 0


def record_batch(tx: Transaction, id: str, number: int) -> None:
    """Record that a batch was imported without a failure. Numbers start at 0."""
    if (row := tx.get(MirrorTransfer, id)) and row.imported == number < row.batches:
        tx.put(replace(row, imported=number + 1))


def record_manifest(
    tx: Transaction,
    id: str,
    exceptions: Iterable[str],
    repeats: list[str],
    is_intact: bool | None,
    has_all_files: bool,
) -> None:
    """Record a part of a transfer's exceptions, and whether its other files were intact."""
    row = tx.get(MirrorTransfer, id)
    if row is None:
        return
    row = replace(row, has_all_files=has_all_files)
    tx.put(replace(row, base_repeats=tuple(repeats), is_intact=row.is_intact or is_intact))
    for path in (each[:PATH_LENGTH_MAX] for each in exceptions):
        old = tx.get(AbsentFile, path) or AbsentFile(path=path)
        tx.put(replace(old, lacked_at=max(row.created_at, old.lacked_at or row.created_at)))


def record_eviction(tx: Transaction, path: str) -> None:
    """Mark a deleted file, because format 3 cannot show whether the exporting hub had it."""
    if any(tx.scan(MirrorTransfer)):
        tx.put(replace(tx.get(AbsentFile, path) or AbsentFile(path=path), was_evicted=True))


def state(view: View) -> TransferState | None:
    """Return None if the hub has imported no transfer."""
    rows = {row.id: row for row in view.scan(MirrorTransfer)}
    if not rows:
        return None
    earlier = {id for row in rows.values() for id in _bases(row)}
    by_time = sorted(rows.values(), key=lambda each: each.created_at)
    # Until an import is complete, the lists show every package that a full transfer lacks.
    first = [each for each in takewhile(lambda e: not _is_imported(e), by_time) if not each.base_id]
    whole, covered = _find_whole(by_time, first)
    # Exports have the same time while the upstream is unavailable.
    ordered = sorted(by_time, key=lambda e: (e.created_at, e.id not in earlier, e.id in whole))
    base, missing = next((each for each in reversed(ordered) if each.id in whole), None), []
    row: MirrorTransfer | None = rows.pop(ordered[-1].id)
    while row and row.id not in covered:
        if not _is_imported(row):
            missing.append(row.name)
        known = sorted(rows.keys() & _bases(row), key=covered.__contains__)
        if row.base_id and not known:
            missing.append(row.base_name or row.base_id)
        row = rows.pop(known[-1]) if known else None
    partial = first[-1] if first and base is None else None
    return TransferState(ordered[-1], missing[::-1], base or partial, partial is not None)


def _find_whole(
    by_time: list[MirrorTransfer], first: list[MirrorTransfer]
) -> tuple[set[str], set[str | None]]:
    """Return the whole transfers, and also those that they replace, which is every older one.

    A transfer that names its exceptions can complete one of the partly imported `first` ones.
    """
    later = defaultdict[str | None, list[MirrorTransfer]](list)
    for row in filter(_is_imported, by_time):
        completes = row.format > 3 and any(
            each.id in _bases(row) and (_is_intact(each) or row.has_all_files) for each in first
        )
        for id in (None,) if completes else _bases(row):
            later[id].append(row)
    whole, covered, older = set[str](), set[str | None](), deque(by_time)
    pending: list[str | None] = [None]
    while pending:
        covered.add(id := pending.pop())
        for row in later.pop(id, ()):
            whole.add(row.id)
            pending.append(row.id)
            while older[0].created_at < row.created_at:
                pending.append(older.popleft().id)
    return whole, covered


def _bases(row: MirrorTransfer) -> tuple[str | None, ...]:
    return row.base_id, *row.base_repeats


def _is_intact(row: MirrorTransfer) -> bool:
    return row.format == 3 if row.is_intact is None else row.is_intact


def _is_imported(row: MirrorTransfer) -> bool:
    return _is_intact(row) and row.imported == row.batches
