"""The replicated part of ownership: the fencing tokens that a hub issued, and its takeovers."""

from __future__ import annotations

from datetime import datetime
from typing import Literal, TypeAlias

import msgspec
from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.schema import Setting

Kind: TypeAlias = Literal["storage", "backups"]

PREFIX = "ownership_"
LOST_UNTIL = PREFIX + "lost_until"
FIRST_EPOCH = 1
SESSIONS_MAX = 64


class Token(msgspec.Struct, frozen=True):
    """A point in a cluster's history. `applied` is the log index of the data that it covers."""

    cluster: str
    epoch: int
    session: str
    counter: int
    applied: int
    stored_at: datetime | None = None


class Ledger(msgspec.Struct, frozen=True):
    """A version vector: `sessions` holds the last counter that each process issued.

    A counter alone would not expose a copy, whose own counter catches up. A session is random and
    belongs to one process, so it never continues in a copy.
    """

    cluster: str
    epoch: int = FIRST_EPOCH
    """Raised by each takeover, which supersedes all earlier tokens."""
    epoch_began_at: datetime | None = None
    counter: int = 0
    sessions: dict[str, int] = {}
    forgotten: int = 0
    """The highest counter of the sessions that were dropped from `sessions`."""
    ancestors: frozenset[str] = frozenset()
    """The clusters from which these tables were restored or recovered."""
    replaced: dict[str, datetime] = {}
    """The clusters that an operator replaced with this one, and when."""
    overtaken_epoch: int = 0
    """The last epoch in which a copy made this hub stale while it was running."""

    def includes(self, token: Token) -> bool:
        """Whether these tables issued the token, or superseded it in a takeover."""
        if token.epoch != self.epoch:
            return token.epoch < self.epoch
        return token.counter <= self.sessions.get(token.session, self.forgotten)


def read(view: View, kind: Kind, cluster: str) -> Ledger:
    """The cluster's ledger. Restored tables inherit no takeover from their original."""
    row = view.get(Setting, PREFIX + kind)
    found = msgspec.json.decode(row.value, type=Ledger) if row else Ledger(cluster)
    if found.cluster == cluster:
        return found
    return Ledger(cluster, found.epoch, ancestors=found.ancestors | {found.cluster})


def backup_epoch(view: View, cluster: str) -> int:
    """The epoch for a backup's header. 0 is also the epoch of older releases' backups."""
    return read(view, "backups", cluster).epoch


def issue_token(tx: Transaction, kind: Kind, cluster: str, session: str) -> Token:
    """Record and return the session's next token."""
    ledger = read(tx, kind, cluster)
    counter = ledger.counter + 1
    sessions = sorted((ledger.sessions | {session: counter}).items(), key=lambda each: each[1])
    forgotten = max((last for _, last in sessions[:-SESSIONS_MAX]), default=ledger.forgotten)
    retained = dict(sessions[-SESSIONS_MAX:])
    _write(tx, kind, replace(ledger, counter=counter, sessions=retained, forgotten=forgotten))
    return Token(cluster, ledger.epoch, session, counter, tx.applied)


def record_takeover(
    tx: Transaction, kind: Kind, cluster: str, displaced: set[str], epoch: int, now: datetime
) -> None:
    """Record that this cluster replaces its ancestors and `displaced`, from `epoch` on."""
    ledger = read(tx, kind, cluster)
    replaced = ledger.replaced | dict.fromkeys(sorted(displaced | ledger.ancestors), now)
    if epoch > ledger.epoch:
        ledger = replace(ledger, epoch=epoch, epoch_began_at=now)
    _write(tx, kind, replace(ledger, replaced=replaced))


def record_overtaken(tx: Transaction, kind: Kind, cluster: str, epoch: int) -> None:
    """Record that the hub was running when it became stale, so a restart is no sign of a copy."""
    _write(tx, kind, replace(read(tx, kind, cluster), overtaken_epoch=epoch))


def lost_until(view: View) -> datetime | None:
    """The creation time of the newest release whose loss an operator has accepted with a claim."""
    row = view.get(Setting, LOST_UNTIL)
    return msgspec.json.decode(row.value, type=datetime) if row else None


def record_loss(tx: Transaction, until: datetime) -> None:
    """Record that the cluster continues without the releases up to this creation time."""
    tx.put(Setting(name=LOST_UNTIL, value=msgspec.json.encode(until)))


def _write(tx: Transaction, kind: Kind, ledger: Ledger) -> None:
    tx.put(Setting(name=PREFIX + kind, value=msgspec.json.encode(ledger, order="deterministic")))
