"""Detects copies of a hub that have its cluster ID: snapshots, clones and rollbacks.

The owner of a destination stores a token in the marker `fence`, soon after its data changes and
before it deletes or backs up. The token is committed to the tables first, so a crash between the
two writes leaves a known token. Tables that do not include the marker's token are stale.

A copy of an idle hub is not stale, and may store the next token first. The original then finds an
unknown token and registers as a second writer. A data directory that was moved or copied waits
`Timings.probation_s` for that objection.

The tables hold a version vector of random process IDs, because a copy's own log index or counter
would catch up. A takeover starts a new epoch, which also orders backups whose log indexes were
rolled back.
"""

from __future__ import annotations

import asyncio
import math
import secrets
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from datetime import datetime
from pathlib import Path
from typing import Protocol

import msgspec

from cluster import Change, ClusterError, Node, markers, using_disk_reserve
from hexhub.clock import Clock
from hexhub.runtime.task_runner import Task
from hexhub.schema import AuditRecord, CachedFile, Release, SourceFile, SourceRepository
from hexhub.storage.ownership import ledger
from hexhub.storage.ownership.ledger import Kind, Ledger, Token

FENCE = "fence"
CHECK_INTERVAL_S = 10.0
DATA_TABLES = frozenset({AuditRecord, CachedFile, Release, SourceFile, SourceRepository})
"""Every change by a user is audited. Counters and other housekeeping need no new token."""
BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


class Destination(Protocol):
    """A directory or bucket prefix that holds objects or backups, and its markers."""

    async def is_empty(self) -> bool: ...

    async def list_markers(self) -> list[str]: ...

    async def read_marker(self, name: str) -> bytes | None: ...

    async def write_marker(self, name: str, content: bytes) -> None: ...

    async def delete_marker(self, name: str) -> None: ...


class Fence:
    """One node's fencing state for one destination."""

    def __init__(self, node: Node, kind: Kind, clock: Clock) -> None:
        self._node = node
        self._clock = clock
        self._kind: Kind = kind
        self._session = secrets.token_hex(8)
        self.cluster = node.status().cluster
        self.overtaken = False
        """Whether the token became unknown while this process ran, and not by a takeover."""
        self._was_current = False
        self._started_at = clock.monotonic()
        self._start_time = clock.now()
        self._was_checked = False
        self._token_at_start: Token | None = None
        self._stored: Token | None = None
        self._first_token_at: float | None = None
        self._changed_at = 0
        self._on_change: Callable[[], None] = lambda: None
        self._advancing = asyncio.Lock()
        self._place_marker, self._place = f"place-{kind}", _place(node.settings.directory)
        self._recorded_place = markers.read(node.settings.directory, self._place_marker)
        node.store.subscribe(self._note_change)

    def read_ledger(self) -> Ledger:
        """The ledger in this node's tables."""
        with self._node.store.view() as view:
            return ledger.read(view, self._kind, self.cluster)

    @property
    def is_checked(self) -> bool:
        """Whether the first check is complete, or overdue because the destination is unavailable."""
        waited_s = self._clock.monotonic() - self._started_at
        return self._was_checked or waited_s >= self._clock.timings.probation_s

    def finish_first_check(self) -> None:
        """Record that any later token was stored while this process was running."""
        self._was_checked = True

    def lacks_first_token(self) -> bool:
        """Whether the tables lack the token from startup, and not because a copy overtook them."""
        if self._token_at_start is None:
            return False
        current = self.read_ledger()
        if current.includes(self._token_at_start):
            self._token_at_start = None
            return False
        return current.overtaken_epoch != current.epoch

    async def _record_overtaken(self, current: Ledger) -> None:
        if current.overtaken_epoch != current.epoch and not self.lacks_first_token():
            with suppress(ClusterError):  # repeated by the next check
                await self._node.store.transact(
                    ledger.record_overtaken, self._kind, self.cluster, current.epoch
                )

    async def is_stale(self, destination: Destination) -> bool:
        """Whether the destination has a token that the tables lack. Raises NoLeader."""
        try:
            token = await _read_token(destination)
        except msgspec.DecodeError:
            return True
        self._stored = token if token and token.cluster == self.cluster else None
        if not self._was_checked:
            # An overdue first check may find a token that a clone stored while this hub ran.
            is_later = token and token.stored_at and token.stored_at > self._start_time
            self._token_at_start = None if self.is_checked and is_later else self._stored
            self.finish_first_check()
        if token and token.cluster == self.cluster and not self.read_ledger().includes(token):
            await self._node.store.barrier()  # this member may only be lagging
            if not (current := self.read_ledger()).includes(token):
                self.overtaken = self._was_current and token.epoch == current.epoch
                await self._record_overtaken(current)
                return True
        self._was_current, self.overtaken = True, False
        return False

    async def advance(self, destination: Destination, *, force: bool = False) -> None:
        """Store a new token if the data has changed. Call it only after `is_stale` was false.

        The first call always stores one, which makes copies of the stopped node stale.
        """
        async with self._advancing:
            stored, epoch = self._stored, self.read_ledger().epoch
            covered = stored and stored.epoch == epoch and stored.applied >= self._changed_at
            if force or not covered or self._first_token_at is None:
                with using_disk_reserve():  # a sweep needs the token, and frees a full disk
                    token = await self._node.store.transact(
                        ledger.issue_token, self._kind, self.cluster, self._session
                    )
                token = msgspec.structs.replace(token, stored_at=self._clock.now())
                await destination.write_marker(FENCE, msgspec.json.encode(token))
                self._stored = token
                self._first_token_at = self._first_token_at or self._clock.monotonic()
            if self._recorded_place != self._place and not self.probation_s():
                await self._record_place()

    def probation_s(self) -> float:
        """The time that the original of a copied data directory still has to object."""
        if self._recorded_place in (None, self._place) or self._first_token_at is None:
            return 0.0
        ends_at = self._first_token_at + self._clock.timings.probation_s
        return max(0.0, ends_at - self._clock.monotonic())

    async def record_takeover(
        self, destination: Destination, displaced: set[str], now: datetime, *, supersede: bool
    ) -> None:
        """Commit an operator's claim. With `supersede`, all existing tokens become obsolete."""
        epoch = self.read_ledger().epoch
        if supersede:
            with suppress(msgspec.DecodeError):
                token = await _read_token(destination)
                epoch = max(epoch, token.epoch if token else 0)
            epoch += 1
        await self._node.store.transact(
            ledger.record_takeover, self._kind, self.cluster, displaced, epoch, now
        )
        await self._record_place()  # the operator has confirmed that no original is running

    async def _record_place(self) -> None:
        directory = self._node.settings.directory
        await asyncio.to_thread(markers.write, directory, self._place_marker, self._place)
        self._recorded_place = self._place

    def _note_change(self, change: Change) -> None:
        if change.keys is None or any(record in DATA_TABLES for record, _ in change.keys):
            self._changed_at = change.index
            self._on_change()

    def task(self, name: str, step: Callable[[], Awaitable[object]], pause_s: float) -> Task:
        """Run `step` periodically. The leader also runs it after a change, once per `pause_s`."""
        wake = asyncio.Event()

        @asynccontextmanager
        async def waking() -> AsyncIterator[None]:
            loop, due = asyncio.get_running_loop(), -math.inf

            def schedule() -> None:
                nonlocal due
                if due <= loop.time() and self._node.leading:
                    due = max(loop.time(), due + pause_s)
                    loop.call_at(due, wake.set)

            self._on_change = schedule
            try:
                yield
            finally:
                self._on_change = lambda: None

        return Task(
            name,
            step,
            CHECK_INTERVAL_S,
            initial_delay_s=0,
            wake=wake,
            resources=waking,
            while_inactive=True,
        )


async def used_since(destination: Destination, moment: datetime) -> bool:
    """Whether the destination's token is newer than `moment`, or unreadable."""
    try:
        token = await _read_token(destination)
    except msgspec.DecodeError:
        return True
    return token is not None and token.stored_at is not None and token.stored_at > moment


async def _read_token(destination: Destination) -> Token | None:
    data = await destination.read_marker(FENCE)
    return None if data is None else msgspec.json.decode(data.decode("latin-1"), type=Token)


def _place(directory: Path) -> str:
    """A value that survives a restart of the process, but differs for a copy of the directory."""
    boot = ""
    with suppress(OSError):
        boot = BOOT_ID.read_text("ascii").strip()
    state = directory.stat()
    return f"{socket.gethostname()} {boot} {state.st_dev} {state.st_ino}"
