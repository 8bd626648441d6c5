"""The supervisor of background tasks."""

import asyncio
from contextlib import asynccontextmanager, suppress

import pytest
from structlog.testing import capture_logs

from cluster import NoLeader
from hexhub.runtime import task_runner
from hexhub.runtime.task_runner import Batch, BatchFailed, Task, TaskRunner, describe
from tests.support.clock import ManualClock
from tests.support.polling import eventually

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


def stopped_runner(is_leader=lambda: True):
    clock = ManualClock()
    clock.stop()
    return TaskRunner(is_leader, clock)


async def advance(runner, *steps_s):
    await runner.run_until_idle()
    for seconds in steps_s:
        runner.clock.advance(seconds)
        await runner.run_until_idle()


async def test_a_task_runs_once_per_interval_and_once_after_a_long_suspension():
    runner, step = stopped_runner(), Step()
    async with runner.running([Task("job", step, HOUR)]):
        for seconds, calls in ((HOUR - 1, 0), (2, 1), (HOUR + 1, 2), (100 * HOUR, 3)):
            await advance(runner, seconds)
            assert step.calls == calls


async def test_running_until_idle_includes_the_tasks_that_a_run_wakes():
    runner, wake, second = stopped_runner(), asyncio.Event(), Step()

    async def first():
        await asyncio.to_thread(int)
        wake.set()

    tasks = [Task("first", first, None), Task("second", second, HOUR, wake=wake, debounce_s=60)]
    async with runner.running(tasks):
        await runner.run_until_idle()
        assert second.calls == 1
        wake.set()
        await asyncio.sleep(0.01)
        assert second.calls == 1, "the debounce applies again"


@pytest.mark.parametrize(
    "error", [OSError("disk"), KeyError("bug"), NoLeader("none"), asyncio.CancelledError()]
)
async def test_a_failure_is_logged_counted_and_retried(error):
    runner, step = stopped_runner(), Step(error, error)
    with capture_logs() as logs:
        async with runner.running([Task("job", step, None)]):
            await advance(runner, 6, 6, 6)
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
        await eventually(lambda: worker.calls == 2)
    assert runner.statuses["job"].failures == 1


def test_backoff_doubles_up_to_a_limit():
    def delays(interval_s):
        return [Task("job", Step(), interval_s).retry_delay_s(n) for n in (1, 2, 3, 5000)]

    assert delays(HOUR) == delays(None) == [5, 10, 20, 900]
    assert delays(60) == [5, 10, 20, 60]
    assert delays(1) == [1, 2, 4, 4]


async def test_a_new_leader_runs_an_overdue_task_without_waiting_an_interval():
    elected, step = asyncio.Event(), Step()
    runner = stopped_runner(elected.is_set)
    async with runner.running([Task("job", step, HOUR, initial_delay_s=0, leader_only=True)]):
        await runner.run_until_idle()
        assert runner.statuses["job"].standby
        assert (step.calls, runner.statuses["job"].last_success) == (0, None)
        elected.set()
        await advance(runner, task_runner.LEADER_POLL_S + 1)
        assert step.calls == 1


async def test_a_wake_during_a_run_causes_another_run():
    wake, runs = asyncio.Event(), []

    async def step():
        runs.append(wake.is_set())
        if len(runs) == 1:
            wake.set()

    async with TaskRunner().running([Task("job", step, HOUR, wake=wake)]):
        wake.set()
        await eventually(lambda: len(runs) == 2)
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
        await eventually(lambda: events)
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
