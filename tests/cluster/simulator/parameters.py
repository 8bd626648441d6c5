"""The sizes, timeouts and faults of one simulation. Each seed chooses its own."""

from __future__ import annotations

import random
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from importlib import import_module
from unittest import mock

FAULTS = (
    *("crash", "crash during installation", "pause", "clock drift"),
    *("partition", "reset", "delay", "duplication", "reordering", "backlog"),
    *("full disk", "damaged snapshot", "snapshot", "compaction"),
    *("membership", "leadership transfer"),
)
FAULT_SHARE = 0.65
"""A fault can hide another one, as a reset ends a stalled transfer, so each seed omits some."""

CONSTANTS: dict[str, tuple[float, ...]] = {
    "snapshots.PIECE_BYTES": (512, 2048, 4096),
    "snapshots.WINDOW": (1, 2, 8),
    "snapshots.PIECES_PER_TICK": (1, 3),
    "snapshots.RETRY_TRANSFER_SECONDS": (0.5, 1.0),
    "snapshots.STALLED_TRANSFER_SECONDS": (4.0,),
    "replica_feed.BATCH_ENTRIES_MAX": (1, 4),
    "replica_feed.BATCH_BYTES_MAX": (100, 600),
    "replica_feed.WINDOW_ENTRIES": (2, 8),
    "replica_feed.WINDOW_BYTES": (400, 2000),
    "journal.RECENT_BYTES_MAX": (0, 1000),
    "compaction.ENTRIES_PER_STEP": (1, 4),
    "compaction.SPARE_BYTES": (0,),
    "peers.PENDING_MAX": (1,),
    "peers.LAG_MAX": (2,),
    "peers.LEASE_SECONDS": (0.6, 1.5),
    "peers.EVIDENCE_SECONDS": (0.35, 0.7),
    "peers.REQUEST_SECONDS": (0.3,),
}
"""Alternatives to the constants in `cluster.consensus`, scaled to the simulated data."""


@dataclass(frozen=True)
class Parameters:
    """The defaults are those of production, without faults."""

    voters: int = 3
    faults: tuple[str, ...] = ()
    fault_rate: float = 0.0
    """The share of the steps that inject or repair a fault."""
    round_rate: float = 0.0
    """The share of the steps in which every member runs and every message arrives."""
    job_rate: float = 1.0
    """The probability that a background job runs before a tick."""
    tick_seconds: float = 0.02
    snapshot_entries: int = 100_000
    snapshot_bytes: int = 64 << 20
    constants: dict[str, float] = field(default_factory=dict)
    library: dict[str, float] = field(default_factory=dict)
    """Overrides of PySyncObj's configuration."""

    @classmethod
    def from_seed(cls, seed: int, voters: int) -> Parameters:
        chance = random.Random(f"parameters {seed}")
        constants = {
            name: value
            for name, values in CONSTANTS.items()
            if (value := chance.choice((*values, None))) is not None
        }
        # The pause after a full disk must end within the bound on progress.
        constants["raft.RETRY_SNAPSHOT_SECONDS"] = chance.choice((0.5, 2.0))
        heartbeat = chance.choice((0.07, 0.1, 0.14))
        election_min = heartbeat * chance.choice((3.5, 5))  # PySyncObj requires more than 3
        election_max = election_min * chance.choice((1.5, 2))
        faults = tuple(fault for fault in FAULTS if chance.random() < FAULT_SHARE)
        if "reordering" in faults:
            # Unlike on a real connection, a whole window can overtake the first chunk. Only this
            # timeout repairs that, so it must also end within the bound on progress.
            constants["snapshots.STALLED_TRANSFER_SECONDS"] = 4.0
        return cls(
            voters=voters,
            faults=faults,
            fault_rate=chance.choice((0.02, 0.04, 0.08)),
            round_rate=chance.choice((0.0, 0.01, 0.03)),
            job_rate=chance.choice((0.15, 0.3, 0.9)),
            tick_seconds=chance.choice((0.02, 0.03, 0.05)),
            snapshot_entries=chance.choice((5, 20, cls.snapshot_entries)),
            snapshot_bytes=chance.choice((2000, cls.snapshot_bytes, cls.snapshot_bytes)),
            constants=constants,
            library={
                "appendEntriesPeriod": heartbeat,
                "raftMinTimeout": election_min,
                "raftMaxTimeout": election_max,
                "leaderFallbackTimeout": election_max * chance.choice((1.5, 3)),
                # As in production, a batch is larger than any entry.
                "appendEntriesBatchSizeBytes": chance.choice((300, 600, 2 << 20)),
                "commandsQueueSize": chance.choice((2, 1000)),
            },
        )

    @contextmanager
    def applied(self) -> Iterator[None]:
        """Replace the constants and PySyncObj's configuration."""
        adapter = import_module("cluster.consensus.pysyncobj_adapter")
        real = adapter.SyncObjConf
        configuration = {"pysyncobj_adapter.SyncObjConf": lambda **own: real(**own | self.library)}
        with ExitStack() as stack:
            for path, value in (self.constants | configuration).items():
                module, name = f"cluster.consensus.{path}".rsplit(".", 1)
                stack.enter_context(mock.patch.object(import_module(module), name, value))
            yield
