"""The status of this node's background tasks, for `/admin` and `hexhub doctor`."""

from __future__ import annotations

from datetime import UTC, datetime

from hexhub.runtime.task_runner import TaskRunner, TaskStatus


def report(runner: TaskRunner) -> list[dict[str, object]]:
    """Return each background task's state, last success and failures, failing tasks first."""
    statuses = sorted(
        runner.statuses.values(), key=lambda each: (not each.consecutive_failures, each.name)
    )
    return [
        {
            "name": each.name,
            "state": _state(each),
            "last_success": each.last_success
            and datetime.fromtimestamp(int(each.last_success), UTC),
            "failures": each.failures,
            "consecutive_failures": each.consecutive_failures,
            "last_error": each.last_error,
        }
        for each in statuses
    ]


def _state(status: TaskStatus) -> str:
    if status.consecutive_failures:
        return "failing"
    if status.standby:
        return "standby"
    if status.running_since is not None:
        return "running"
    return "scheduled" if status.last_success is None else "ok"
