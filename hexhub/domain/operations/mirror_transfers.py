"""Records the imported exports of a complete mirror, to resume one and to find a skipped one."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.core import cluster_version
from hexhub.domain.operations.mirror_settings import COMPLETE_RELEASE
from hexhub.schema import MirrorTransfer


@dataclass(frozen=True, slots=True)
class TransferState:
    """The newest transfer, and the names of those that it needs and the hub lacks, oldest first."""

    newest: MirrorTransfer
    missing: list[str]

    def describe(self, now: datetime) -> str:
        """Return one sentence without its capital letter and period."""
        newest, days = self.newest, max(0, (now - self.newest.created_at).days)
        age = f"{days} day{'s' * (days > 1)} old" if days else "less than a day old"
        text = f"{newest.name} of {newest.created_at:%Y-%m-%d %H:%M} UTC, {age}"
        if self.missing:
            text += f"; skipped or imported only in part: {', '.join(self.missing)}"
        return text


def begin(tx: Transaction, transfer: MirrorTransfer) -> int:
    """Record a transfer, and return how many of its batches to skip. Raises MemberTooOld.

    A finished one starts over, which replaces any file that was lost or evicted since.
    """
    cluster_version.require(tx, COMPLETE_RELEASE, "the import of a complete mirror")
    if (old := tx.get(MirrorTransfer, transfer.id)) is None:
        tx.put(transfer)
    return old.imported if old and old.imported < old.batches else 0


def record_batch(tx: Transaction, id: str, number: int) -> None:
    """Record that a batch was imported without a failure. Numbers start at 0."""
    if (row := tx.get(MirrorTransfer, id)) and row.imported == number < row.batches:
        tx.put(replace(row, imported=number + 1))


def state(view: View) -> TransferState | None:
    """Return None if the hub has imported no transfer."""
    rows = {row.id: row for row in view.scan(MirrorTransfer)}
    if not rows:
        return None
    newest, missing = max(rows.values(), key=lambda row: row.created_at), []
    row: MirrorTransfer | None = rows.pop(newest.id)
    while row is not None:
        if row.imported < row.batches:
            missing.append(row.name)
        if row.base_id is not None and row.base_id not in rows:
            missing.append(row.base_name or row.base_id)
        row = rows.pop(row.base_id or "", None)
    return TransferState(newest, missing[::-1])
