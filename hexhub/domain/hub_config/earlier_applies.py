"""Reads and deletes a large apply that a release before 0.4.0 staged and did not finish.

Its configuration is then planned again.
"""

from __future__ import annotations

from datetime import datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import Origin
from hexhub.domain.hub_config.config_items import KINDS, Parts
from hexhub.domain.hub_config.webhooks_items import SecretCipher
from hexhub.errors import StateConflict
from hexhub.schema import SetUpChange, SetUpPart, User

IDLE = timedelta(seconds=5)
"""An apply that makes no progress for this long is taken over."""


def in_progress(view: View) -> SetUpChange | None:
    """Return the apply that is in progress, if any."""
    return next(view.scan(SetUpChange), None)


def read(view: View, row: SetUpChange, box: SecretCipher) -> dict[str, Parts]:
    """Decrypt and decode its configuration. Raises Malformed."""
    wanted: dict[str, Parts] = {kind.word: {} for kind in KINDS}
    for part in view.scan(SetUpPart, row.id):
        for kind, name, value in msgspec.msgpack.decode(box.open(part.data)):
            wanted[kind][tuple(name)] = value
    return wanted


def origin_of(view: View, row: SetUpChange) -> Origin:
    """Return the audit origin of the user who started the apply."""
    user = view.get(User, row.username) if row.username else None
    return Origin(actor=Actor(user=user), operator=True)


def delete(tx: Transaction, row: SetUpChange) -> None:
    """Delete an apply and its chunks. Raises StateConflict if it has advanced since `row`."""
    if tx.get(SetUpChange, row.id) != row:
        raise StateConflict("another node has resumed the apply")
    tx.delete(row)
    for part in tx.scan(SetUpPart, row.id):
        tx.delete(part)


def delete_abandoned(tx: Transaction, before: datetime) -> bool:
    """Delete one old chunk that was never activated. Returns whether it found one."""
    part = next(tx.scan(SetUpPart), None)
    if part is None or part.created_at >= before or in_progress(tx) is not None:
        return False
    tx.delete(part)
    return True
