"""Set-ups with more changes than one transaction should make.

They are put down in parts that change nothing yet. One transaction switches them on, and from then on
they are made step by step, by another node if this one ends: so the old set-up stays, or the new one
comes.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from itertools import islice
from typing import Any

import msgspec

from cluster import Transaction, View
from hexhub.domain import hub_setup
from hexhub.domain.actors import Actor
from hexhub.domain.audit import Origin
from hexhub.domain.hook_parts import Box
from hexhub.domain.hub_parts import KINDS, Parts
from hexhub.domain.hub_setup import Change
from hexhub.errors import StateConflict
from hexhub.schema import SetUpChange, SetUpPart, User

CHANGES_MAX = 20_000
STEP = 200
"""Changes in one transaction."""
PART_SIZE = 256 * 1024
IDLE = timedelta(seconds=5)
"""After this time without a step another node goes on."""
FORGOTTEN = timedelta(hours=1)


def pieces(wanted: dict[str, Parts]) -> Iterator[bytes]:
    """What is wanted, in parts that fit into a transaction."""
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


def put_down(tx: Transaction, id: str, n: int, data: bytes, now: datetime) -> None:
    """Keep a part; those that were never switched on are deleted."""
    if n == 0:
        used = {row.id for row in tx.scan(SetUpChange)}
        for row in list(tx.scan(SetUpPart)):
            if row.id not in used and now - row.created_at > FORGOTTEN:
                tx.delete(row)
    tx.put(SetUpPart(id=id, n=f"{n:06d}", data=data, created_at=now))


def require_none(view: View) -> None:
    """Raise StateConflict while a large set-up is made."""
    if under_way(view) is not None:
        raise StateConflict("another configuration is being applied: try again in a moment")


def under_way(view: View) -> SetUpChange | None:
    """The set-up that is switched on and not made yet."""
    return next(view.scan(SetUpChange), None)


def switch_on(tx: Transaction, row: SetUpChange) -> None:
    """Have it made from now on. Raises StateConflict."""
    require_none(tx)
    tx.put(row)


def read(view: View, row: SetUpChange, box: Box) -> dict[str, Parts]:
    """What is wanted."""
    wanted: dict[str, Parts] = {kind.word: {} for kind in KINDS}
    for part in view.scan(SetUpPart, row.id):
        for kind, name, value in msgspec.msgpack.decode(box.open(part.data)):
            wanted[kind][tuple(name)] = value
    return wanted


def step(
    tx: Transaction,
    id: str,
    node: str,
    origin: Origin,
    wanted: dict[str, Parts],
    box: Box,
    now: datetime,
) -> list[Change]:
    """Make the next changes; the last step forgets the parts. Raises Invalid."""
    row = tx.get(SetUpChange, id)
    if row is None:
        return []
    made = hub_setup.changes(tx, origin, wanted, box, now, prune=row.prune)
    found = list(islice(made, STEP))
    if len(found) < STEP:
        forget(tx, id)
    else:
        tx.put(msgspec.structs.replace(row, node=node, moved_at=now))
    return found


def forget(tx: Transaction, id: str) -> None:
    """Delete what was put down."""
    row = tx.get(SetUpChange, id)
    if row is not None:
        tx.delete(row)
    for part in list(tx.scan(SetUpPart, id)):
        tx.delete(part)


def origin_of(view: View, row: SetUpChange) -> Origin:
    """Who had it made."""
    user = view.get(User, row.username) if row.username else None
    return Origin(actor=Actor(user=user), operator=True)
