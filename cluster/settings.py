"""Node settings and the free disk space check."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path

from cluster.discovery import Discovery
from cluster.errors import DiskReadOnly
from cluster.files import free_bytes, is_read_only
from cluster.lock import LOCK
from cluster.transport.handshake import Address

CACHE_SECONDS = 0.05
RESERVE_FLOOR = 8 << 20
"""Free bytes that even `using_disk_reserve` leaves, because a failed write stops the process."""

_reserve_user: ContextVar[object] = ContextVar("reserve_user", default=None)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSettings:
    """The settings of one member. Sizes are bytes."""

    name: str
    directory: Path
    version: str = ""
    map_size: int = 1 << 30
    """Address space reserved for the tables, not disk space. It is doubled when it is full."""
    snapshot_bytes: int = 64 << 20
    snapshot_entries: int = 100_000
    """A snapshot is taken and the journal truncated when the journal is longer than either."""
    disk_reserve: int = 64 << 20
    """Writes are refused when less than this is free, so that no write fails half-way."""
    secret: bytes | None = None
    """The secret shared by all members.

    Without it, or without `bind`, this stays a cluster of one.
    """
    bind: Address | None = None
    advertise: str = ""
    """The host at which others reach this node; empty: the address it is bound to."""
    expect: int = 1
    """How many fresh nodes are needed to form a cluster."""
    clustering: bool = False
    """Whether a node without data looks for others instead of starting alone."""
    discovery: Discovery | None = None
    believe_seconds: float = 0.0
    """How long after its last lease a partitioned member may serve stale reads
    (`Node.allows_stale_reads`). Must be the same on all members."""
    replica: bool = False
    """Whether this node joins as a replica and never forms a cluster. Once it is a member, the log
    decides its role."""
    replica_expiry_seconds: float = 3600.0
    """While this node leads, it removes replicas that are unreachable for this long; 0: never."""
    discovers_other_clusters: bool = False
    """Whether `discovery` also returns unrelated nodes, as mDNS does. A replica then never follows a
    restored cluster that it finds there, which may be a staging copy, and a member's new address
    needs confirmation (see announcements.py)."""
    provisional: bool = False
    """The initial value of `Node.provisional`, which applies before the first connection."""

    def room(self, size: int = 0) -> bool:
        """Whether this many bytes can be written without touching the reserve."""
        return free_bytes(self.directory) >= self.disk_reserve + size

    def takes_writes(self) -> bool:
        """Whether the disk has enough free space to accept writes. Raises DiskReadOnly."""
        if is_read_only(self.directory / LOCK):
            raise DiskReadOnly("the disk of the data directory is read-only")
        return self.room()


@contextmanager
def using_disk_reserve() -> Iterator[None]:
    """Let the current task write below `disk_reserve`, for small writes that deal with a full disk."""
    # Holds the task, because tasks that are created meanwhile inherit the context.
    token = _reserve_user.set(asyncio.current_task())
    try:
        yield
    finally:
        _reserve_user.reset(token)


class DiskSpaceCheck:
    """Briefly caches a positive result of `NodeSettings.takes_writes`.

    Its system calls would otherwise release the GIL during every write.
    """

    def __init__(self, settings: NodeSettings) -> None:
        self._settings = settings
        self._until = 0.0

    def __call__(self) -> bool:
        now = time.monotonic()
        if now < self._until:
            return True
        found = self._settings.takes_writes()
        self._until = now + CACHE_SECONDS if found else 0.0
        return found or self._reserve_has_room()

    def _reserve_has_room(self) -> bool:
        task = _reserve_user.get()
        if task is None or task is not asyncio.current_task():
            return False
        return free_bytes(self._settings.directory) >= RESERVE_FLOOR
