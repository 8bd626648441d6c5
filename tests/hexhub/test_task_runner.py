"""The supervisor of background tasks."""

import asyncio
from contextlib import asynccontextmanager, suppress

import pytest
from structlog.testing import capture_logs

from cluster import NoLeader
from hexhub import task_runner
from hexhub.task_runner import Batch, BatchFailed, Task, TaskRunner, describe
from tests.cluster.members import until

HOUR = 3600.0


class Step:
    """Raises the given errors in turn, then succeeds."""

    def __init__(self, *errors):
        self.errors = list(errors)
        self.calls = 0

    async def __call__(self):
        self.calls += 1
        if self.errors:
            raise self.errors.pop(0)


@pytest.mark.parametrize(
    "error", [OSError("disk"), KeyError("bug"), NoLeader("none"), asyncio.CancelledError()]
)
async def test_a_failure_is_logged_counted_and_retried(error):
    runner, step = TaskRunner(), Step(error, error)
    with capture_logs() as logs:
        await runner.run(Task("job", step, None, retry_s=0.001))
    status = runner.statuses["job"]
    assert (step.calls, status.failures, status.consecutive_failures) == (3, 2, 0)
    assert status.last_success is not None
    assert [line["error"] for line in logs if "error" in line] == [describe(error)] * 2


async def test_a_failure_inside_a_task_group_is_retried():
    runner, worker = TaskRunner(), Step(OSError("bucket"))

    async def step():
        async with asyncio.TaskGroup() as group:
            group.create_task(worker())

    async with runner.running([Task("job", step, None, retry_s=0.001)]):
        await until(lambda: worker.calls == 2)
    assert runner.statuses["job"].failures == 1


def test_backoff_doubles_up_to_a_limit():
    def delays(interval_s):
        return [Task("job", Step(), interval_s).retry_delay_s(n) for n in (1, 2, 3, 5000)]

    assert delays(HOUR) == delays(None) == [5, 10, 20, 900]
    assert delays(60) == [5, 10, 20, 60]
    assert delays(1) == [1, 2, 4, 4]


async def test_a_new_leader_runs_an_overdue_task_without_waiting_an_interval(monkeypatch):
    monkeypatch.setattr(task_runner, "LEADER_POLL_S", 0.001)
    elected, step = asyncio.Event(), Step()
    runner = TaskRunner(elected.is_set)
    async with runner.running([Task("job", step, HOUR, initial_delay_s=0, leader_only=True)]):
        await until(lambda: any(each.standby for each in runner.statuses.values()))
        assert (step.calls, runner.statuses["job"].last_success) == (0, None)
        elected.set()
        await until(lambda: step.calls == 1)


async def test_a_wake_during_a_run_causes_another_run():
    wake, runs = asyncio.Event(), []

    async def step():
        runs.append(wake.is_set())
        if len(runs) == 1:
            wake.set()

    async with TaskRunner().running([Task("job", step, HOUR, wake=wake)]):
        wake.set()
        await until(lambda: len(runs) == 2)
    assert runs == [False, False]


async def test_shutdown_releases_resources_even_if_a_step_swallows_the_cancellation():
    events, acquire = [], Step(OSError("not yet"))

    @asynccontextmanager
    async def resources():
        await acquire()
        try:
            yield
        finally:
            events.append("released")

    async def step():
        events.append("started")
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()

    async with TaskRunner().running([Task("job", step, 0.001, resources=resources)]):
        await until(lambda: events)
    assert events == ["started", "released"]


async def process(step):
    with Batch() as batch:
        for name in "abc":
            with batch.item(name):
                await step()


async def test_a_failing_item_fails_the_run_but_not_the_other_items():
    step = Step(OSError("first"), OSError("second"))
    with pytest.raises(BatchFailed, match=r"a: OSError: first \(and 1 more\)"):
        await process(step)
    assert step.calls == 3


async def test_a_batch_stops_without_a_leader():
    step = Step(NoLeader("none"))
    with pytest.raises(NoLeader):
        await process(step)
    assert step.calls == 1


def test_an_error_description_omits_the_secret_parts_of_urls():
    error = OSError("403, url='https://me:secret@example.org/secret?token=secret'")
    assert describe(error) == "OSError: 403, url='https://example.org'"
