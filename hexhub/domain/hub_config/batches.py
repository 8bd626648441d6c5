"""Applies a configuration that is too large for one transaction.

The configuration is first staged in chunks, which have no effect. One transaction activates it, and
it is then applied in batches. If the node stops, another node continues, so a crash never leaves
the configuration partly applied.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from itertools import islice
from typing import Any

import msgspec

from cluster import Transaction, View
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import Origin
from hexhub.domain.hub_config import hub_config
from hexhub.domain.hub_config.config_items import KINDS, Parts
from hexhub.domain.hub_config.hub_config import Change
from hexhub.domain.hub_config.webhooks_items import Box
from hexhub.errors import StateConflict
from hexhub.schema import SetUpChange, SetUpPart, User

CHANGES_MAX = 20_000
STEP = 200
"""Changes in one transaction."""
PART_SIZE = 256 * 1024
IDLE = timedelta(seconds=5)
"""Another node takes over after this long without progress."""
ABANDONED_AFTER = timedelta(hours=1)


def encode_parts(wanted: dict[str, Parts]) -> Iterator[bytes]:
    """Encode a configuration as chunks that each fit in a transaction."""
    part: list[Any] = []
    size = 0
    for kind, parts in wanted.items():
        for name, value in parts.items():
            item = msgspec.Raw(msgspec.msgpack.encode((kind, name, value)))
            part.append(item)
            size += len(item)
            if size >= PART_SIZE:
                yield msgspec.msgpack.encode(part)
                part, size = [], 0
    yield msgspec.msgpack.encode(part)


def stage_part(tx: Transaction, id: str, n: int, data: bytes, now: datetime) -> None:
    """Store one chunk. Storing the first also deletes the chunks of abandoned applies."""
    if n == 0:
        used = {row.id for row in tx.scan(SetUpChange)}
        for row in list(tx.scan(SetUpPart)):
            if row.id not in used and now - row.created_at > ABANDONED_AFTER:
                tx.delete(row)
    tx.put(SetUpPart(id=id, n=f"{n:06d}", data=data, created_at=now))


def require_none(view: View) -> None:
    """Raise StateConflict while a large apply is in progress."""
    if in_progress(view) is not None:
        raise StateConflict("another configuration is being applied: try again in a moment")


def in_progress(view: View) -> SetUpChange | None:
    """Return the large apply that is in progress, if any."""
    return next(view.scan(SetUpChange), None)


def activate(tx: Transaction, row: SetUpChange) -> None:
    """Mark a staged configuration as in progress. Raises StateConflict if another one is."""
    require_none(tx)
    tx.put(row)


def read(view: View, row: SetUpChange, box: Box) -> dict[str, Parts]:
    """Decrypt and decode a staged configuration."""
    wanted: dict[str, Parts] = {kind.word: {} for kind in KINDS}
    for part in view.scan(SetUpPart, row.id):
        for kind, name, value in msgspec.msgpack.decode(box.open(part.data)):
            wanted[kind][tuple(name)] = value
    return wanted


def apply_batch(
    tx: Transaction,
    id: str,
    node: str,
    origin: Origin,
    wanted: dict[str, Parts],
    box: Box,
    now: datetime,
) -> list[Change]:
    """Apply the next batch. The last batch deletes the staged chunks. Raises Invalid."""
    row = tx.get(SetUpChange, id)
    if row is None:
        return []
    applied = hub_config.apply_lazily(tx, origin, wanted, box, now, prune=row.prune)
    found = list(islice(applied, STEP))
    if len(found) < STEP:
        delete_staged(tx, id)
    else:
        tx.put(msgspec.structs.replace(row, node=node, moved_at=now))
    return found


def delete_staged(tx: Transaction, id: str) -> None:
    """Delete a staged configuration and its progress row."""
    row = tx.get(SetUpChange, id)
    if row is not None:
        tx.delete(row)
    for part in list(tx.scan(SetUpPart, id)):
        tx.delete(part)


def origin_of(view: View, row: SetUpChange) -> Origin:
    """Return the audit origin of the user who started the apply."""
    user = view.get(User, row.username) if row.username else None
    return Origin(actor=Actor(user=user), operator=True)
