"""Identifies a member's history, because a rollback makes a cluster reuse terms and indexes.

Each leader starts an epoch: its first entry stores one row with a random ID in a reserved table.
The entry is an ordinary commit, so every release applies it, and snapshots and backups contain it.
Only one leader writes within an epoch. Two logs are therefore equal up to an index if they have the
same epochs up to that index.
"""

from __future__ import annotations

import hashlib
import secrets
from bisect import bisect_right
from typing import Final, NamedTuple

import msgspec

from cluster.storage import log_entries, state_machine
from cluster.storage.state import State
from cluster.storage.state_machine import Applied
from cluster.table import after, pack

TABLE: Final = "_epochs"
PREFIX: Final = pack((TABLE,))
ANCESTORS_MAX: Final = 32
"""The handshake lists the ancestors, and its size is limited."""


class Epoch(msgspec.Struct, frozen=True):
    """The row that a leader's first entry stores."""

    id: bytes
    cluster: str


class Position(NamedTuple):
    """An applied entry, and a digest of all epochs up to it."""

    applied: int
    term: int
    digest: bytes


class History:
    """The applied epochs of one member. Only the tick thread updates them."""

    def __init__(self, state: State, cluster: str) -> None:
        self._state = state
        self._cluster = cluster
        self.own_epoch: tuple[int, bytes] | None = None
        """The first index and the ID of the latest epoch that this process started."""
        self.reload()

    def reload(self) -> None:
        """Read the epochs from the rows, at startup and after a snapshot replaced them."""
        self._digests: list[tuple[int, bytes]] = [(0, b"")]
        self.newest_id = b""
        self.ancestors: tuple[str, ...] = ()
        """The IDs that this data's cluster had before it was restored or recovered."""
        self._read_from(PREFIX)

    def start_epoch(self, index: int) -> bytes:
        """Return the first entry of a new leader, to be appended at `index`."""
        epoch = Epoch(secrets.token_bytes(log_entries.PROPOSAL_ID_BYTES), self._cluster)
        self.own_epoch = index, epoch.id
        row = log_entries.Write(pack((TABLE, f"{index:016x}")), msgspec.msgpack.encode(epoch))
        proposal = log_entries.Proposal(epoch.id, log_entries.Commit((), (), (row,)))
        return log_entries.join([log_entries.encode(proposal)])

    def record(self, done: Applied) -> bool:
        """Record the epoch that an applied entry starts. Returns False for any other entry."""
        if not (done.changed and done.changed[0].startswith(PREFIX)):
            return False
        self._read_from(done.changed[0])
        return True

    def position(self) -> Position:
        """The position of the last applied entry."""
        index, term = self._state.applied
        return Position(index, term, self._digest_at(index))

    def conflicts_with(self, position: Position) -> bool:
        """Whether this member has applied other entries up to that index. False for a later one."""
        index = position.applied
        return index <= self._state.applied[0] and self._digest_at(index) != position.digest

    def _digest_at(self, index: int) -> bytes:
        digests = self._digests
        return digests[bisect_right(digests, index, key=lambda each: each[0]) - 1][1]

    def _read_from(self, start: bytes) -> None:
        rows = self._state.read()
        try:
            for key, row in rows.scan(start, after(PREFIX)):
                epoch = msgspec.msgpack.decode(state_machine.record_of(row), type=Epoch)
                digest = hashlib.blake2b(self._digests[-1][1] + key + epoch.id, digest_size=12)
                self._digests.append((state_machine.changed_at(row), digest.digest()))
                self.newest_id = epoch.id
                if epoch.cluster not in (self._cluster, *self.ancestors):
                    self.ancestors = (*self.ancestors, epoch.cluster)[-ANCESTORS_MAX:]
        finally:
            rows.leave()
