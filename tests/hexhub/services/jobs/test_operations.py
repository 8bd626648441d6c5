"""The mechanism of batched operations: budget, progress, locks, failures and resumption."""

import asyncio

import pytest
from msgspec.structs import replace

from cluster import NoLeader, Transaction
from hexhub.domain.core import audit, budget
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.domain.operations import batches, jobs
from hexhub.domain.operations.locks import Locked
from hexhub.errors import Invalid, StateConflict
from hexhub.runtime.task_runner import BatchFailed
from hexhub.schema import AuditRecord, Job, OperationLock, PendingOperation, Setting, User
from hexhub.services.jobs.operations import Operations, Stuck

BROKEN = set()


class Fill(batches.Operation, frozen=True, kw_only=True):
    """Appends one byte to each of `count` settings, so that a repeated batch is visible."""

    kind = "test.fill"

    name: str
    count: int
    position: int = 0
    abortable: bool = False

    @property
    def about(self):
        return self.name

    @property
    def locks(self):
        return (self.name,)

    def count_items(self, view):
        return self.count - self.position

    def abort(self):
        return batches.Done() if self.abortable else None

    def advance(self, tx, batch):
        if self.position and self.name in BROKEN:
            raise Invalid({"name": "is broken"})
        for number in batch.take(range(self.position, self.count)):
            name = f"fill {self.name} {number:04d}"
            row = tx.get(Setting, name)
            tx.put(Setting(name=name, value=(row.value if row else b"") + b"x"))
            batch.done += 1
        if batch.has_more:
            return replace(self, position=self.position + batch.done)
        audit.record(tx, batch.origin, "job.stop", {}, batch.now)
        return batches.Done("Filled.", {"count": self.count})


@pytest.fixture(autouse=True)
def small_batches(monkeypatch):
    monkeypatch.setattr(budget, "BATCH_SIZE", 1000)
    BROKEN.clear()


def rows(hub, table):
    with hub.hub.store.view() as view:
        return list(view.scan(table))


def filled(hub, name):
    return [row.value for row in rows(hub, Setting) if row.name.startswith(f"fill {name} ")]


async def run(hub, operation):
    return await hub.hub.jobs.operations.run(batches.start, OPERATOR, operation, hub.hub.now())


async def start(hub, operation, origin=OPERATOR):
    return (await hub.hub.store.transact(batches.start, origin, operation, hub.hub.now())).job


async def resume_elsewhere(hub):
    other = Operations(hub.hub.store, "other", hub.hub.clock)
    await other.resume()
    await other.resume()


async def test_small_operation_is_one_transaction_without_a_job(hub):
    assert await run(hub, Fill(name="a", count=2)) == {"count": 2}
    assert rows(hub, Job) == rows(hub, PendingOperation) == rows(hub, OperationLock) == []


async def test_large_operation_runs_in_bounded_batches(hub):
    sizes = []
    hub.hub.store.on_proposal = lambda name, size: sizes.append(size)
    assert await run(hub, Fill(name="a", count=100)) == {"count": 100}
    assert filled(hub, "a") == [b"x"] * 100
    assert len(sizes) > 5
    assert max(sizes) < 3000
    (job,) = rows(hub, Job)
    assert (job.state, job.done, job.total, job.said) == ("done", 100, 100, "Filled.")
    assert rows(hub, PendingOperation) == rows(hub, OperationLock) == []


async def test_reads_count_toward_the_budget(hub):
    def read(tx: Transaction):
        limit = budget.Budget(tx)
        found = [tx.get(Setting, f"absent {number}") for number in limit.take(range(1000))]
        return len(found), limit.has_more

    count, has_more = await hub.hub.store.transact(read)
    assert 0 < count < 100
    assert has_more


async def test_another_node_resumes_with_the_original_author(hub):
    await hub.user("mara")
    (mara,) = rows(hub, User)
    origin = Origin(Actor(user=mara), "192.0.2.7", "mix", credential="laptop")
    await start(hub, Fill(name="a", count=100), origin)
    (job,) = rows(hub, Job)
    assert 0 < job.done < job.total == 100
    assert jobs.is_running(job, hub.hub.now() + 10 * jobs.HEARTBEAT_TIMEOUT)
    await resume_elsewhere(hub)
    assert filled(hub, "a") == [b"x"] * 100
    assert [(job.state, job.node, job.by) for job in rows(hub, Job)] == [
        ("done", "other", "user:mara")
    ]
    (record,) = [row for row in rows(hub, AuditRecord) if row.action == "job.stop"]
    assert (record.user, record.key, record.ip) == ("mara", "laptop", "192.0.2.7")


async def test_second_operation_on_a_name_runs_after_the_first(hub):
    await start(hub, Fill(name="a", count=100))
    await run(hub, Fill(name="a", count=100))
    assert filled(hub, "a") == [b"xx"] * 100


async def test_stuck_operation_blocks_only_its_own_name_and_is_retried(hub):
    BROKEN.add("a")
    with pytest.raises(Stuck, match="continues in the background"):
        await run(hub, Fill(name="a", count=100))
    assert "is broken" in rows(hub, Job)[0].said
    with pytest.raises(Locked, match="fill of a is still running"):
        await run(hub, Fill(name="a", count=1))
    await start(hub, Fill(name="b", count=100))
    with pytest.raises(BatchFailed, match="is broken"):
        await resume_elsewhere(hub)
    assert len(filled(hub, "b")) == 100
    BROKEN.clear()
    await resume_elsewhere(hub)
    assert filled(hub, "a") == [b"x"] * 100


async def test_failure_aborts_an_operation_that_allows_it(hub):
    BROKEN.add("a")
    with pytest.raises(Invalid):
        await run(hub, Fill(name="a", count=100, abortable=True))
    assert [job.state for job in rows(hub, Job)] == ["failed"]
    assert rows(hub, PendingOperation) == rows(hub, OperationLock) == []


async def test_only_an_abortable_operation_can_be_stopped(hub):
    store, now = hub.hub.store, hub.hub.now()
    with pytest.raises(StateConflict, match="cannot be stopped"):
        await store.transact(jobs.stop, OPERATOR, await start(hub, Fill(name="a", count=99)), now)
    id = await start(hub, Fill(name="b", count=100, abortable=True))
    await store.transact(jobs.stop, OPERATOR, id, now)
    with pytest.raises(StateConflict, match="Stopped before completion"):
        await hub.hub.jobs.operations.finish(id)
    assert len(filled(hub, "b")) < 100


async def test_batch_with_a_lost_acknowledgment_is_not_repeated(hub, monkeypatch):
    transact, calls = hub.hub.store.transact_in_thread, []

    async def lose_second_response(*arguments):
        calls.append(await transact(*arguments))
        if len(calls) == 2:
            raise NoLeader("there is no leader")
        return calls[-1]

    monkeypatch.setattr(hub.hub.store, "transact_in_thread", lose_second_response)
    await run(hub, Fill(name="a", count=100))
    assert filled(hub, "a") == [b"x"] * 100


async def test_enclosing_command_shows_the_progress_and_stops_the_operation(hub, monkeypatch):
    store, paused = hub.hub.store, asyncio.Event()
    transact = store.transact_in_thread

    async def pause_after_the_first_batch(work, *arguments):
        if work is batches.run_batch and not paused.is_set():
            paused.set()
            await asyncio.Future()
        return await transact(work, *arguments)

    monkeypatch.setattr(store, "transact_in_thread", pause_after_the_first_batch)
    command = replace(hub.hub.jobs.new_job("fill", "a"), command=True)
    operation = Fill(name="a", count=100, abortable=True)
    await hub.hub.jobs.start(OPERATOR, command, lambda _: run(hub, operation))
    await paused.wait()
    progress = hub.hub.jobs.progress_of(command.id)
    assert 0 < progress.job.done < progress.job.total == 100
    await store.transact(jobs.stop, OPERATOR, command.id, hub.hub.now())
    await progress.ended.wait()
    await resume_elsewhere(hub)
    assert [job.state for job in rows(hub, Job)] == ["stopped", "stopped"]
    assert len(filled(hub, "a")) < 100
