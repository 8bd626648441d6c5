"""Proposals that are rejected, lost, duplicated or receive the wrong response."""

from __future__ import annotations

import asyncio
import os
from contextlib import nullcontext

import pytest

from cluster import (
    Conflict,
    DiskFull,
    KeyInvalid,
    Node,
    NoLeader,
    OutcomeUnknown,
    Overloaded,
    store as store_module,
)
from cluster.storage import log_entries
from cluster.storage.state_machine import Applied, Outcome
from cluster.table import pack
from tests.cluster.conftest import OpenNode
from tests.cluster.proposal_link import Link, ResultCallback
from tests.cluster.tables import Counter, Note, increment, put, schema
from tests.support.loop_time import virtual_loop_time


class LosesFirstResponse(Link):
    def forward(self, entry: bytes, callback: ResultCallback) -> None:
        def lost(done: Applied | None, certain: bool) -> None:
            callback(None, False)

        self.real.propose(entry, lost if len(self.sent) == 1 else callback)


class MisroutesResponse(Link):
    """What a member may hear when it restarted: the outcome of a request it did not make (C12)."""

    def forward(self, entry: bytes, callback: ResultCallback) -> None:
        if len(self.sent) == 1:
            callback(Applied(9, ((os.urandom(16), Outcome.COMMITTED),), ()), False)
        else:
            self.real.propose(entry, callback)


class NeverLeads(Link):
    def forward(self, entry: bytes, callback: ResultCallback) -> None:
        callback(None, True)


class NeverResponds(Link):
    def forward(self, entry: bytes, callback: ResultCallback) -> None:
        pass


class AlwaysFirst(Link):
    """Changes the counter before every proposal."""

    def forward(self, entry: bytes, callback: ResultCallback) -> None:
        value = schema.of(Counter).encode(Counter(name="c", value=len(self.sent)))
        key = b"counters\x00" + pack(("c",))
        word = log_entries.Commit((), (), (log_entries.Write(key, value),))
        other = log_entries.encode(log_entries.Proposal(os.urandom(16), word))
        self.real.propose(log_entries.join([other]), lambda done, certain: None)
        self.real.propose(entry, callback)


async def test_a_write_whose_response_was_lost_is_sent_again_and_applied_once(node: Node) -> None:
    link = LosesFirstResponse(node)
    assert await node.store.transact(increment, "c") == 1
    assert len(link.sent) == 2
    assert link.sent[0] == link.sent[1]
    with node.store.view() as view:
        assert view.get(Counter, "c") == Counter(name="c", value=1)


async def test_a_response_to_another_request_does_not_acknowledge_a_write(node: Node) -> None:
    link = MisroutesResponse(node)
    await node.store.transact(put, Note(shelf="a", title="t"))
    assert len(link.sent) == 2
    with node.store.view() as view:
        assert view.get(Note, "a", "t") is not None


async def test_a_proposal_is_applied_once_across_a_restart(open_node: OpenNode) -> None:
    node = await open_node()
    link = Link(node)
    await node.store.transact(increment, "c")
    await node.close()
    node = await open_node()
    again: asyncio.Future[Applied | None] = asyncio.get_running_loop().create_future()
    node.raft.propose(link.sent[0], lambda done, _: node.store.post(again.set_result, done))
    done = await again
    assert done is not None
    assert [outcome for _, outcome in done.outcomes] == [Outcome.COMMITTED]
    assert done.changed == ()
    with node.store.view() as view:
        assert view.get(Counter, "c") == Counter(name="c", value=1)


async def test_a_write_without_a_leader_raises_no_leader(node: Node) -> None:
    NeverLeads(node)
    with virtual_loop_time(), pytest.raises(NoLeader):
        await node.store.transact(put, Note(shelf="a", title="t"))


async def test_no_retry_starts_without_time_for_its_refusal(node):
    link, loop = Link(node), asyncio.get_running_loop()
    link.forward = lambda entry, callback: loop.call_later(0.1, callback, None, True)
    with virtual_loop_time() as clock:
        deadline = clock.now + store_module.DEADLINE_SECONDS
        with pytest.raises(NoLeader):
            await node.store.transact(put, Note(shelf="a", title="t"))
        assert deadline - 0.5 < clock.now <= deadline


async def test_a_stalled_event_loop_does_not_hide_a_refusal(node):
    link = NeverLeads(node)
    with virtual_loop_time() as clock:
        write = asyncio.create_task(node.store.transact(put, Note(shelf="a", title="t")))
        await asyncio.sleep(0)
        clock.now += store_module.DEADLINE_SECONDS
        with pytest.raises(NoLeader):
            await write
    assert len(link.sent) == 1


async def test_an_unanswered_last_retry_raises_outcome_unknown(node):
    link = Link(node)
    with virtual_loop_time() as clock:
        silent_from = clock.now + store_module.DEADLINE_SECONDS - 0.5
        link.forward = lambda entry, callback: clock.now > silent_from or callback(None, True)
        with pytest.raises(OutcomeUnknown):
            await node.store.transact(put, Note(shelf="a", title="t"))


async def test_a_write_without_a_response_raises_outcome_unknown(node: Node) -> None:
    NeverResponds(node)
    with virtual_loop_time(), pytest.raises(OutcomeUnknown):
        await node.store.transact(put, Note(shelf="a", title="t"))


async def test_a_full_disk_after_an_unanswered_attempt_raises_outcome_unknown(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    NeverResponds(node)
    rooms = iter([True])
    monkeypatch.setattr(node.store, "_room", lambda: next(rooms, False))
    with virtual_loop_time(), pytest.raises(OutcomeUnknown):
        await node.store.transact(put, Note(shelf="a", title="t"))


async def test_a_refusal_after_an_unanswered_attempt_leaves_the_outcome_unknown(node: Node) -> None:
    link = Link(node)
    link.cut_off = True
    link.forward = lambda entry, callback: callback(None, len(link.sent) > 1)
    with virtual_loop_time(), pytest.raises(OutcomeUnknown):
        await node.store.transact(put, Note(shelf="a", title="t"))
    assert len(link.sent) > 1


@pytest.mark.parametrize("cut_off", [False, True])
async def test_a_refused_write_is_retried_unless_the_member_is_partitioned(node, cut_off) -> None:
    link = Link(node)
    link.cut_off = cut_off
    link.forward = lambda entry, callback: (
        callback(None, True) if len(link.sent) == 1 else link.real.propose(entry, callback)
    )
    with pytest.raises(NoLeader) if cut_off else nullcontext():
        await node.store.transact(put, Note(shelf="a", title="t"))


async def test_a_write_that_the_state_machine_refuses_is_not_retried(node: Node) -> None:
    link = Link(node)
    link.forward = lambda entry, callback: callback(
        Applied(9, ((log_entries.decode(entry)[0].id, Outcome.REFUSED),), ()), True
    )
    with pytest.raises(KeyInvalid):
        await node.store.transact(put, Note(shelf="a", title="t"))


async def test_a_write_returns_only_when_the_other_voters_have_applied_it(
    node, monkeypatch
) -> None:
    monkeypatch.setattr(store_module, "VISIBILITY_SECONDS", 60)
    store, set_peer_index = node.store, node.store.set_peer_index
    monkeypatch.setattr(store, "set_peer_index", lambda index: None)
    set_peer_index(store.applied)
    applied = asyncio.Event()
    store.subscribe(lambda change: applied.set())
    write = asyncio.create_task(store.transact(increment, "c"))
    await applied.wait()
    assert not (await asyncio.wait([write], timeout=0.1))[0]
    set_peer_index(store.applied)
    assert await write == 1


@pytest.mark.extended
@pytest.mark.parametrize(
    ("ready", "sole_voter", "cut_off"),
    [(False, True, False), (True, False, False), (True, False, True)],
)
async def test_a_barrier_fails_without_a_confirmed_read(node, ready, sole_voter, cut_off) -> None:
    link = Link(node)
    link.ready, link.sole_voter, link.cut_off = ready, sole_voter, cut_off
    if not sole_voter and not cut_off:
        link.read = lambda callback: callback(None)
    with virtual_loop_time(), pytest.raises(NoLeader):
        await node.store.barrier()
    link.sole_voter, link.cut_off, link.read = False, False, link.real.read
    await node.store.barrier()


@pytest.mark.parametrize("method", ["transact", "transact_in_thread", "revoke"])
async def test_a_revocation_waits_for_the_other_members(node: Node, method: str) -> None:
    store, waits = node.store, []
    store.revocation_rules = {Counter: lambda old, new: new.value < old.value}
    store.on_revoked = waits.append
    for work, is_revocation in (
        (lambda tx: tx.put(Counter(name="c", value=1)), False),
        (lambda tx: tx.put(Counter(name="c", value=2)), False),
        (lambda tx: tx.put(Counter(name="c", value=1)), True),
        (lambda tx: tx.delete(Counter(name="c")), True),
        (lambda tx: tx.mark_revocation(), True),
    ):
        waits.clear()
        await getattr(store, method)(work)
        assert len(waits) == (is_revocation or method == "revoke")


@pytest.mark.parametrize("method", ["transact", "transact_in_thread", "revoke"])
async def test_check_writes_inspects_and_rejects_changed_rows(node: Node, method: str) -> None:
    seen, write = [], getattr(node.store, method)

    def reject_negative_values(tx):
        for old, new in tx.changed_rows({Counter}):
            seen.append((old and old.value, new and new.value))
            if new and new.value < 0:
                raise ValueError("negative")

    node.store.check_writes = reject_negative_values
    await write(lambda tx: tx.put(Counter(name="c", value=1)))
    with pytest.raises(ValueError, match="negative"):
        await write(lambda tx: tx.put(Counter(name="c", value=-1)))
    await write(lambda tx: tx.delete(Counter(name="c")))
    assert seen == [(None, 1), (1, -1), (1, None)]


async def test_a_transaction_that_conflicts_on_every_attempt_raises_conflict(node: Node) -> None:
    AlwaysFirst(node)
    with pytest.raises(Conflict, match="increment"):
        await node.store.transact(increment, "c")


async def test_a_full_write_queue_raises_overloaded(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store_module, "QUEUE_ITEMS_MAX", 4)
    results = await asyncio.gather(
        *(node.store.transact(put, Note(shelf="a", title=str(i))) for i in range(10)),
        return_exceptions=True,
    )
    refused = [one for one in results if isinstance(one, Overloaded)]
    assert len(refused) == 6
    with node.store.view() as view:
        assert view.count(Note) == 4


async def test_concurrent_writes_are_batched_into_few_log_entries(node: Node) -> None:
    link = Link(node)
    await asyncio.gather(
        *(node.store.transact(put, Note(shelf="a", title=str(i))) for i in range(300))
    )
    assert len(link.sent) < 10
    with node.store.view() as view:
        assert view.count(Note) == 300


async def test_a_log_entry_respects_the_batch_size_limit(node: Node) -> None:
    link = Link(node)
    await asyncio.gather(
        *(
            node.store.transact(put, Note(shelf="a", title=str(i), text="x" * 100_000))
            for i in range(20)
        )
    )
    assert max(map(len, link.sent)) <= store_module.BATCH_BYTES_MAX + 10
    assert len(link.sent) >= 4


async def test_a_full_disk_rejects_writes_and_serves_reads(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(node.store, "_room", node.settings.takes_writes)  # looked at each time
    await node.store.transact(put, Note(shelf="a", title="t"))
    before = node.status()
    monkeypatch.setattr("cluster.settings.free_bytes", lambda path: -1)
    with pytest.raises(DiskFull):
        await node.store.transact(put, Note(shelf="a", title="u"))
    assert node.status().commit == before.commit
    with node.store.view() as view:
        assert view.count(Note) == 1
    monkeypatch.undo()
    await node.store.transact(put, Note(shelf="a", title="u"))


async def test_closed_views_that_are_still_referenced_use_no_reader_slot(node: Node) -> None:
    """A waiting request, or an exception's traceback, refers to its view. LMDB has 512 slots."""
    await node.store.transact(increment, "c")
    closed = []
    for _ in range(2000):
        with node.store.view() as view:
            assert next(iter(view.scan(Counter))).value == 1
        closed.append(view)
    assert await node.store.transact(increment, "c") == 2
