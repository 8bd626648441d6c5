"""The application's interface to the replicated tables: view, transact, barrier, subscribe."""

from __future__ import annotations

import asyncio
import heapq
import logging
import random
import secrets
import threading
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, Concatenate, Final, ParamSpec, Protocol, TypeVar

from cluster.errors import (
    ClusterError,
    Conflict,
    DiskFull,
    KeyInvalid,
    NoLeader,
    OutcomeUnknown,
    Overloaded,
    TooLarge,
)
from cluster.status import Member
from cluster.storage import log_entries, transaction_size
from cluster.storage.rows import RowReader
from cluster.storage.state import State
from cluster.storage.state_machine import Applied, Outcome
from cluster.table import Record, Schema, unpack
from cluster.view import Transaction, View

log = logging.getLogger(__name__)

T = TypeVar("T")
P = ParamSpec("P")

DEADLINE_SECONDS: Final = 8.0
LONG_DEADLINE_SECONDS: Final = 60.0
ATTEMPT_SECONDS: Final = 2.0
RETRY_SECONDS: Final = 0.02
RETRY_TIMEOUT_MIN_SECONDS: Final = 0.25
"""A retry with less time would probably time out, and make a certain failure an unknown outcome."""
RUNS_MAX: Final = 16
BACKOFF_MAX_SECONDS: Final = 0.25
VISIBILITY_SECONDS: Final = 1.0
"""How long a committed write waits for the other healthy voters to apply it."""

BATCH_ITEMS_MAX: Final = 512
BATCH_BYTES_MAX: Final = 512 * 1024
PROPOSAL_BYTES_MAX: Final = transaction_size.LIMIT
IN_FLIGHT_MAX: Final = 2
QUEUE_ITEMS_MAX: Final = 4096
QUEUE_BYTES_MAX: Final = 64 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class Change:
    """The rows that an entry changed: (record type, key parts) each.

    `keys` is None after a snapshot was installed: everything may have changed.
    """

    index: int
    keys: tuple[tuple[type[Record], tuple[str, ...]], ...] | None


class Raft(Protocol):
    """The replicated log, as the store uses it."""

    @property
    def ready(self) -> bool:
        """Whether this member leads and its first entry of this term is applied."""

    @property
    def alone(self) -> bool:
        """Whether this member is the only one."""

    @property
    def sole_voter(self) -> bool:
        """Whether this member alone is a majority. It may have replicas."""

    @property
    def sole_lease_holder(self) -> bool:
        """Whether no other node can hold a lease, so that a revocation needs no confirmation."""

    @property
    def lease_valid(self) -> bool:
        """Whether this member has applied every revocation that was acknowledged before now."""

    @property
    def lease_seconds(self) -> float:
        """The minimum remaining duration of the lease."""

    @property
    def cut_off(self) -> bool:
        """Whether this member is partitioned or stalled, so that waiting for a leader is futile."""

    def propose(self, entry: bytes, answer: Callable[[Applied | None, bool], None]) -> None:
        """Propose an entry, from any thread. `answer` is called on the tick thread, or here."""

    def read(self, answer: Callable[[int | None], None]) -> None:
        """Call `answer` once all committed entries are applied here, or with None on failure."""

    def settle(self, index: int, answer: Callable[[int | None], None]) -> None:
        """Call `answer` once every member has applied `index` or has lost its lease."""


class _DetachedRaft:
    """Placeholder for the log while the node is not part of a cluster. Rejects every request."""

    ready = alone = sole_voter = sole_lease_holder = lease_valid = cut_off = False
    lease_seconds = 0.0

    def propose(self, entry: bytes, answer: Callable[[Applied | None, bool], None]) -> None:
        answer(None, True)

    def read(self, answer: Callable[[int | None], None]) -> None:
        answer(None)

    def settle(self, index: int, answer: Callable[[int | None], None]) -> None:
        answer(None)


class _PendingProposal:
    """A queued proposal and the future that receives its outcome."""

    __slots__ = ("future", "id", "index", "item")

    def __init__(self, id: bytes, item: bytes, future: asyncio.Future[Outcome | bool]) -> None:
        self.id = id
        self.item = item
        self.future = future
        self.index = 0


class _InFlightBatch:
    """A batch of proposals in flight. `timer` is None once it has completed or timed out."""

    __slots__ = ("batch", "timer")

    def __init__(self, batch: list[_PendingProposal]) -> None:
        self.batch = batch
        self.timer: asyncio.TimerHandle | None = None


@dataclass(frozen=True, slots=True)
class _Prepared:
    """One run of a transaction. `command` is None if it wrote nothing."""

    command: log_entries.Commit | None
    callbacks: tuple[Callable[[], None], ...]


class Store:
    """The replicated tables of one node. Use it on the node's event loop unless noted otherwise."""

    def __init__(
        self,
        state: State,
        schema: Schema,
        *,
        room: Callable[[], bool] = lambda: True,
    ) -> None:
        self.schema: Final = schema
        self._state = state
        self._room = room
        self._raft: Raft = _DetachedRaft()
        self._loop = asyncio.get_running_loop()
        self._subscribers: list[Callable[[Change], None]] = []
        self._tick_subscribers: list[Callable[[Change], None]] = []
        # Applied changes that subscribers on the event loop have not received yet.
        self._pending_changes: deque[Change] = deque()
        self.around: Callable[[str], AbstractContextManager[object]] = nullcontext
        """Context manager entered around each transaction, with the name of its function."""
        self.on_proposal: Callable[[str, int], None] = lambda name, size: None
        """Called with the name and encoded size of each transaction that writes, before it is
        proposed or rejected as too large."""
        self.on_revoked: Callable[[int], None] = lambda index: None
        """Called by each `revoke` before it returns, in its task, with the index of its entry."""
        self.revocation_rules: Mapping[type[Record], Callable[[Any, Any], bool]] = {}
        """Tables that grant access. A transaction waits like `revoke` when it deletes one of their
        rows, or updates one so that the table's rule returns true for (old row, new row)."""
        self.check_writes: Callable[[Transaction], None] = lambda transaction: None
        """Runs in every transaction, after its work. It may read, and raise to reject the writes."""
        self.members: Callable[[], tuple[Member, ...]] = tuple
        self._queue: deque[_PendingProposal] = deque()
        self._queue_bytes = 0
        self._in_flight = 0
        self._pumping = False
        self._idle = asyncio.Event()
        self._idle.set()
        self._retry_lock = asyncio.Lock()
        self._closed = False
        self._origin = secrets.token_bytes(8)
        self._counter = 0
        # the index that the slowest healthy member has applied; None: there is no other
        self._peer_index: int | None = None
        self._visibility_waiters: list[tuple[int, int, asyncio.Future[None]]] = []
        self._read: asyncio.Future[bool] | None = None  # not sent yet: later callers may share it
        self._reading: asyncio.Future[bool] | None = None

    def attach(self, raft: Raft, state: State | None = None) -> None:
        """Set the log that orders the entries, and the rows if they were replaced."""
        self._raft = raft
        if state is not None:
            self._state = state

    @property
    def applied(self) -> int:
        """The index of the last entry applied here."""
        return self._state.applied[0]

    @property
    def waiting(self) -> tuple[int, int]:
        """The number of queued proposals and their size in bytes."""
        return len(self._queue), self._queue_bytes

    def view(self) -> View:
        """Return a read-only view of the local tables. Do not await inside its `with` block."""
        return View(self._state.read, self.schema, self.members)

    def read_rows(self) -> RowReader:
        """Open a reader on the encoded rows, for exports. The caller must call its `leave`."""
        return self._state.read()

    async def check_rows(self) -> None:
        """Verify the structure of the local tables off the event loop.

        Raises Damaged, or ClusterError or OSError if the check could not be completed.
        """
        canceled = threading.Event()
        try:
            await asyncio.to_thread(self._state.check, canceled.is_set)
        finally:
            canceled.set()

    def subscribe(
        self, callback: Callable[[Change], None], *, at_once: bool = False
    ) -> Callable[[], None]:
        """Call `callback` after each entry that changed rows, before its `transact` returns.

        With `at_once`, the callback runs on the tick thread, before other members learn that the
        entry is applied here. Returns a function that unsubscribes.
        """
        subscribers = self._tick_subscribers if at_once else self._subscribers
        subscribers.append(callback)
        return lambda: subscribers.remove(callback)

    def notify_subscribers(self) -> None:
        """Deliver pending changes now instead of in the next event loop iteration.

        A request that follows a write acknowledged by another member may arrive in this iteration.
        """
        while self._pending_changes:
            _notify(self._subscribers, self._pending_changes.popleft())

    async def transact(
        self, work: Callable[Concatenate[Transaction, P], T], /, *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Run `work` in a transaction, and return its result once the writes are durable.

        `work` is retried after a conflict, so it must not do I/O or use clocks or random numbers;
        pass such values as arguments. If it raises, nothing is written. Raises Conflict, NoLeader,
        OutcomeUnknown, Overloaded, TooLarge, DiskFull, KeyInvalid.
        """
        return await self.transact_after(_no_effect, work, *args, **kwargs)

    async def transact_after(
        self,
        effect: Callable[[], Awaitable[bool | None]],
        work: Callable[Concatenate[Transaction, P], T],
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> T:
        """Like `transact`, but commit only after an external side effect, such as storing a file.

        `effect` is awaited once, between the first run of `work` and the proposal. A rejected
        request therefore has no side effect, and no row references missing data. If `effect`
        returns true, the inputs of `work` have changed and it runs again.
        """
        result, revocation = await self._transact(effect, work, *args, **kwargs)
        if revocation:
            await self.wait_for_revocation()
        return result

    async def _transact(
        self,
        effect: Callable[[], Awaitable[bool | None]],
        work: Callable[Concatenate[Transaction, P], T],
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> tuple[T, bool]:
        """Commit `work`. Returns its result, and whether it is a revocation."""
        name = _name(work)
        with self.around(name):
            result, commit = self._run(work, *args, **kwargs)
            if await effect():
                result, commit = self._run(work, *args, **kwargs)
            deadline = self._loop.time() + DEADLINE_SECONDS
            if await self._try_commit(name, commit, deadline):
                return result
            try:  # retries run one at a time, so that one of them commits in each round
                await asyncio.wait_for(self._retry_lock.acquire(), deadline - self._loop.time())
            except TimeoutError:
                raise Conflict(f"{name} timed out waiting to retry a conflict") from None
            try:
                for conflicts in range(RUNS_MAX - 1):
                    await self._back_off(conflicts)
                    result, commit = self._run(work, *args, **kwargs)
                    if await self._try_commit(name, commit, deadline):
                        return result
            finally:
                self._retry_lock.release()
            raise Conflict(f"{name} conflicted {RUNS_MAX} times in a row")

    async def transact_in_thread(
        self, work: Callable[Concatenate[Transaction, P], T], /, *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Like `transact`, but run slow `work` on a thread to keep the event loop responsive."""
        deadline = self._loop.time() + LONG_DEADLINE_SECONDS
        name = _name(work)
        with self.around(name):
            for conflicts in range(RUNS_MAX):
                (result, revocation), commit = await asyncio.to_thread(
                    self._run, work, *args, **kwargs
                )
                if await self._try_commit(name, commit, deadline):
                    if revocation:
                        await self.wait_for_revocation()
                    return result
                await self._back_off(conflicts)
        raise Conflict(f"{name} conflicted {RUNS_MAX} times in a row")

    async def _back_off(self, conflicts: int) -> None:
        """Back off with jitter, so that conflicting writers on other members can commit."""
        if not self._raft.alone:
            await asyncio.sleep(random.uniform(0, min(0.002 * 2**conflicts, BACKOFF_MAX_SECONDS)))

    async def barrier(self) -> None:
        """Return once everything committed anywhere before this call is applied here.

        A sole voter applies an entry before any member acknowledges it, so leadership is sufficient.
        Otherwise concurrent callers share one read index request. Raises NoLeader at the deadline,
        or immediately if this member is partitioned.
        """
        deadline = self._loop.time() + DEADLINE_SECONDS
        while not (self._raft.sole_voter and self._raft.ready):
            left = deadline - self._loop.time()
            if left <= 0 or self._raft.cut_off:
                raise NoLeader("there is no leader")
            if not self._raft.sole_voter and await self._await_read_index(left):
                return
            await asyncio.sleep(RETRY_SECONDS)

    async def _await_read_index(self, seconds: float) -> bool:
        if self._read is None:
            self._read = self._loop.create_future()
            self._loop.call_soon(self._begin_read)
        try:
            # Python 3.11's `wait_for` ignores a cancellation that coincides with the result.
            async with asyncio.timeout(seconds):
                return await asyncio.shield(self._read)
        except TimeoutError:
            return False

    def _begin_read(self) -> None:
        """Request the read index, unless a request is in flight; its completion sends the next."""
        if self._reading is not None or self._read is None:
            return
        reading = self._reading = self._read
        self._read = None

        def answered(index: int | None) -> None:
            timer.cancel()
            if not reading.done():
                reading.set_result(index is not None)
            if self._reading is reading:
                self._reading = None
                self._begin_read()

        timer = self._loop.call_later(ATTEMPT_SECONDS, answered, None)
        self._raft.read(lambda index: self.post(answered, index))

    @property
    def lease_valid(self) -> bool:
        """Whether this node holds a lease, and may serve authenticated reads without a barrier."""
        return self._raft.lease_valid

    @property
    def lease_seconds(self) -> float:
        """The minimum remaining duration of the lease."""
        return self._raft.lease_seconds

    async def revoke(
        self, work: Callable[Concatenate[Transaction, P], T], /, *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Like `transact`, for writes that remove access. Returns when no lease predates the write.

        The lease of an unreachable member expires less than three seconds after its last message.
        `Node.stale_members` lists the members that may still serve stale reads. Raises
        OutcomeUnknown if the leader does not confirm before the deadline.
        """
        result, _ = await self._transact(_no_effect, work, *args, **kwargs)
        await self.wait_for_revocation()
        return result

    async def wait_for_revocation(self) -> None:
        """Wait until every member has applied the writes applied here or has lost its lease."""
        deadline = self._loop.time() + DEADLINE_SECONDS
        index = self.applied
        while not self._raft.sole_lease_holder and not await self._confirm_revocation(index):
            if self._loop.time() > deadline:
                raise OutcomeUnknown("the write is committed, but not confirmed by every member")
            await asyncio.sleep(RETRY_SECONDS)
        self.on_revoked(index)

    async def _confirm_revocation(self, index: int) -> bool:
        future: asyncio.Future[bool] = self._loop.create_future()

        def answered(found: int | None) -> None:
            if not future.done():
                future.set_result(found is not None)

        self._raft.settle(index, lambda found: self.post(answered, found))
        try:
            async with asyncio.timeout(ATTEMPT_SECONDS * 1.5):
                return await future
        except TimeoutError:
            return False

    def set_peer_index(self, index: int | None) -> None:
        """Record the applied index of the slowest healthy peer; None if there is no such peer."""
        self._peer_index = index
        while self._visibility_waiters and (
            index is None or self._visibility_waiters[0][0] <= index
        ):
            future = heapq.heappop(self._visibility_waiters)[2]
            if not future.done():
                future.set_result(None)

    async def _wait_until_visible(self, index: int) -> None:
        """Wait briefly until every healthy voter has applied entry `index`."""
        if self._peer_index is None or self._peer_index >= index:
            return
        future: asyncio.Future[None] = self._loop.create_future()
        self._counter += 1
        heapq.heappush(self._visibility_waiters, (index, self._counter, future))
        timer = self._loop.call_later(VISIBILITY_SECONDS, _release_waiter, future)
        try:
            await future
        finally:
            timer.cancel()

    def invalidate_all(self, index: int) -> None:
        """Notify subscribers that any row may have changed, as after installing a snapshot."""
        self._publish_change(Change(index, None))

    def _run(
        self, work: Callable[Concatenate[Transaction, P], T], /, *args: P.args, **kwargs: P.kwargs
    ) -> tuple[tuple[T, bool], _Prepared]:
        """Run `work` once. Returns ((result, is revocation), what to commit)."""
        with Transaction(self._state.read, self.schema, self.members) as transaction:
            result = work(transaction, *args, **kwargs)
            self.check_writes(transaction)
            revocation = transaction.is_revocation(self.revocation_rules)
            return (result, revocation), _Prepared(
                transaction.commit(), transaction.commit_callbacks
            )

    async def _try_commit(self, name: str, run: _Prepared, deadline: float) -> bool:
        """Commit a run, and call its callbacks. Returns False after a conflict."""
        if run.command is not None and not await self._propose_commit(name, run.command, deadline):
            return False
        for callback in run.callbacks:
            try:
                callback()
            except Exception:
                log.exception("a commit callback of %s failed", name)
        return True

    async def _propose_commit(self, name: str, commit: log_entries.Commit, deadline: float) -> bool:
        """Propose a commit and wait until it is visible. Returns False after a conflict."""
        id, item = self._encode(commit)
        self.on_proposal(name, len(item))
        if len(item) > PROPOSAL_BYTES_MAX:
            error = TooLarge(
                f"the transaction {name} has {len(item):,} bytes, mostly for the table "
                f"{transaction_size.largest_table(commit)}, and the limit is {PROPOSAL_BYTES_MAX:,}"
            )
            # Logged here, because many callers treat every ClusterError as a passing outage.
            log.error("transaction too large: %s", error)
            raise error
        outcome, index = await self._replicate(id, item, deadline)
        if outcome is Outcome.COMMITTED:
            await self._wait_until_visible(index)
        return outcome is Outcome.COMMITTED

    @property
    def schema_number(self) -> int:
        """The schema number of the rows; 0 before there are any."""
        return self._state.read_schema()[0]

    @property
    def entry_version(self) -> int:
        """The version in which new entries are written."""
        return self._state.entry_version

    async def raise_entry_version(self, version: int) -> None:
        """Write new entries in `version`, which every member must support. Raises NoLeader."""
        if version <= self.entry_version:
            return
        future: asyncio.Future[bool] = self._loop.create_future()

        def answered(done: bool) -> None:
            if not future.done():
                future.set_result(done)

        self._raft.propose(
            log_entries.join([], version), lambda done, _: self.post(answered, done is not None)
        )
        try:
            async with asyncio.timeout(ATTEMPT_SECONDS):
                if await future:
                    return
        except TimeoutError:
            pass
        raise NoLeader(f"the log is not written in version {version} yet")

    async def propose(self, word: log_entries.Command, deadline: float) -> Outcome:
        """Replicate a command and return its outcome. Retries never apply it twice."""
        id, item = self._encode(word)
        if len(item) > PROPOSAL_BYTES_MAX:
            raise TooLarge(f"a command of {len(item)} bytes, more than {PROPOSAL_BYTES_MAX}")
        return (await self._replicate(id, item, deadline))[0]

    def _encode(self, command: log_entries.Command) -> tuple[bytes, bytes]:
        """Return a new proposal ID and the encoded proposal."""
        self._counter += 1
        id = self._origin + self._counter.to_bytes(8, "big")
        return id, log_entries.encode(log_entries.Proposal(id, command))

    async def _replicate(self, id: bytes, item: bytes, deadline: float) -> tuple[Outcome, int]:
        """Like `propose`, but also return the index of the entry."""
        certain = True
        while (left := deadline - self._loop.time()) > 0:
            try:
                outcome, index = await self._attempt(id, item, min(left, ATTEMPT_SECONDS))
            except ClusterError as error:
                if certain:
                    raise
                raise OutcomeUnknown("an earlier attempt may have committed the write") from error
            if outcome is Outcome.REFUSED:
                raise KeyInvalid("the state machine rejected an invalid key")
            if isinstance(outcome, Outcome):
                return outcome, index
            certain = certain and outcome
            if certain and self._raft.cut_off:
                break
            await asyncio.sleep(RETRY_SECONDS)
            if deadline - self._loop.time() < RETRY_TIMEOUT_MIN_SECONDS:
                break
        if certain:
            raise NoLeader("there is no leader")
        raise OutcomeUnknown("the write timed out and may or may not have been committed")

    def require_writable(self) -> None:
        """Raise DiskFull, DiskReadOnly or NoLeader if a write is certain to fail now."""
        self._require_room()
        if self._raft.cut_off:
            raise NoLeader("there is no leader")

    def _require_room(self) -> None:
        if not self._room():
            raise DiskFull("too little space is left on the disk of the data directory")

    async def _attempt(self, id: bytes, item: bytes, seconds: float) -> tuple[Outcome | bool, int]:
        """Propose once. Returns the outcome (else whether it certainly failed) and the index."""
        if self._closed:
            raise NoLeader("this node is closing")
        self._require_room()
        if len(self._queue) >= QUEUE_ITEMS_MAX or self._queue_bytes + len(item) > QUEUE_BYTES_MAX:
            raise Overloaded(f"{len(self._queue)} writes are waiting")
        pending = _PendingProposal(id, item, self._loop.create_future())
        self._queue.append(pending)
        self._queue_bytes += len(item)
        self._pump_soon()
        # Posted like a response, so that one that arrived during a stall of the loop comes first.
        timer = self._loop.call_later(seconds, self.post, _resolve_proposal, pending, False)
        try:
            return await pending.future, pending.index
        finally:
            timer.cancel()

    def _pump_soon(self) -> None:
        self._idle.clear()
        if not self._pumping:
            self._pumping = True
            # Group commit: the proposals of one event loop iteration share an entry.
            self._loop.call_soon(self._pump)

    def _pump(self) -> None:
        self._pumping = False
        while self._queue and self._in_flight < IN_FLIGHT_MAX:
            batch: list[_PendingProposal] = []
            size = 0
            while self._queue and len(batch) < BATCH_ITEMS_MAX:
                if batch and size + len(self._queue[0].item) > BATCH_BYTES_MAX:
                    break
                pending = self._queue.popleft()
                self._queue_bytes -= len(pending.item)
                if not pending.future.done():
                    batch.append(pending)
                    size += len(pending.item)
            if batch:
                self._send(batch)
        if not self._in_flight and not self._queue:
            self._idle.set()

    def _send(self, batch: list[_PendingProposal]) -> None:
        self._in_flight += 1
        sent = _InFlightBatch(batch)
        sent.timer = self._loop.call_later(
            ATTEMPT_SECONDS, self.post, self._complete_batch, sent, None, False
        )

        def answer(done: Applied | None, certain: bool) -> None:
            self.post(self._complete_batch, sent, done, certain)

        items = [pending.item for pending in batch]
        self._raft.propose(log_entries.join(items, self._state.entry_version), answer)

    def _complete_batch(self, sent: _InFlightBatch, done: Applied | None, certain: bool) -> None:
        if sent.timer is None:
            return  # already timed out
        sent.timer.cancel()
        sent.timer = None
        batch = sent.batch
        self._in_flight -= 1
        outcomes = done.outcomes if done is not None else ()
        if [id for id, _ in outcomes] == [pending.id for pending in batch]:
            for pending, (_, outcome) in zip(batch, outcomes, strict=True):
                pending.index = 0 if done is None else done.index
                _resolve_proposal(pending, outcome)
        else:  # the answer does not match what was proposed: the outcome is unknown
            for pending in batch:
                _resolve_proposal(pending, certain)
        self._pump_soon()

    def applied_entry(self, done: Applied) -> None:
        """Publish the changes of an entry. Runs on the tick thread, before the acknowledgment."""
        if not done.changed or not (self._tick_subscribers or self._subscribers):
            return
        keys = []
        for key in done.changed:
            name, *parts = unpack(key)
            if (table := self.schema.named(name)) is not None:
                keys.append((table.record, tuple(parts)))
        self._publish_change(Change(done.index, tuple(keys)))

    def _publish_change(self, change: Change) -> None:
        # Queue first: code that sees the effect of an `at_once` callback can then flush the rest.
        self._pending_changes.append(change)
        _notify(self._tick_subscribers, change)
        self.post(self.notify_subscribers)

    def post(self, callback: Callable[..., None], *args: object) -> None:
        """Schedule a callback on the event loop, from any thread. Ignored if the loop is closed."""
        try:
            self._loop.call_soon_threadsafe(callback, *args)
        except RuntimeError:
            if not self._loop.is_closed():
                raise

    async def close(self) -> None:
        """Accept no more writes, and wait for those in progress."""
        self._closed = True
        with suppress(TimeoutError):  # remaining callers get OutcomeUnknown
            await asyncio.wait_for(self._idle.wait(), DEADLINE_SECONDS)


def _notify(callbacks: list[Callable[[Change], None]], change: Change) -> None:
    for callback in callbacks:
        try:
            callback(change)
        except Exception:
            log.exception("a subscriber failed at entry %d", change.index)


async def _no_effect() -> None:
    """No effect outside the tables."""


def _name(work: Callable[..., object]) -> str:
    """The function's name as `module.function`. Never a repr, which can contain arguments."""
    while isinstance(work, partial):
        work = work.func
    name = getattr(work, "__qualname__", type(work).__name__)
    return f"{work.__module__.rpartition('.')[2]}.{name}"


def _release_waiter(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


def _resolve_proposal(pending: _PendingProposal, outcome: Outcome | bool) -> None:
    if not pending.future.done():
        pending.future.set_result(outcome)
