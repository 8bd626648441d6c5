"""Writes the facts and removals of upstream releases."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import TypeAlias, TypeVar, cast

import msgspec

from cluster import Transaction
from hexhub.domain.operations import cached_files
from hexhub.domain.rules import release_facts
from hexhub.schema import ReleaseFacts, UpstreamRemoval

Row: TypeAlias = ReleaseFacts | UpstreamRemoval
R = TypeVar("R", bound=Row)


def merge(old: R | None, new: R) -> R:
    """Combine two rows of one table and release. The result does not depend on their order."""
    if isinstance(old, ReleaseFacts) and isinstance(new, ReleaseFacts):
        return cast("R", release_facts.merge(old, new))
    if isinstance(old, UpstreamRemoval) and isinstance(new, UpstreamRemoval):
        return cast("R", _merge_removals(old, new))
    return new


def _merge_removals(old: UpstreamRemoval, new: UpstreamRemoval) -> UpstreamRemoval:
    newer = old.listed_at is None or (new.listed_at is not None and new.listed_at > old.listed_at)
    confirmed_at = max(old.confirmed_at, new.confirmed_at)
    return msgspec.structs.replace(new if newer else old, confirmed_at=confirmed_at)


def write(tx: Transaction, rows: Iterable[Row]) -> None:
    """Merge rows into the stored ones."""
    for row in rows:
        old = tx.get(type(row), row.upstream, row.package, row.version)
        if (merged := merge(old, row)) != old and cached_files.upstream_exists(tx, row.upstream):
            tx.put(merged)


def accept_withdrawals(tx: Transaction, rows: Iterable[Row], at: datetime) -> None:
    """Discard the flags and listings of releases, even if a wrong clock dated them in the future."""
    for row in rows:
        if (old := tx.get(ReleaseFacts, row.upstream, row.package, row.version)) is not None:
            tx.put(
                msgspec.structs.replace(old, entry_at=None, flags=(), listing=None, accepted_at=at)
            )
