"""The result of the last backup of each node, readable on every node."""

from __future__ import annotations

from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import settings
from hexhub.schema import Setting

BACKUPS = "backups"
NODES_MAX = 32


class Outcome(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The result of a backup: `error` is None for a complete one of `size` bytes."""

    at: datetime
    file: str = ""
    size: int = 0
    error: str | None = None


def outcomes(view: View) -> dict[str, Outcome]:
    """Return each node's latest backup result, by node name."""
    stored = settings.get(view, BACKUPS)
    return msgspec.json.decode(stored, type=dict[str, Outcome]) if stored else {}


def record_outcome(tx: Transaction, node: str, outcome: Outcome) -> None:
    """Store a node's backup result. Beyond `NODES_MAX` nodes, the oldest results are dropped."""
    known = outcomes(tx) | {node: outcome}
    newest = sorted(known.items(), key=lambda each: each[1].at)[-NODES_MAX:]
    tx.put(Setting(name=BACKUPS, value=msgspec.json.encode(dict(newest))))
