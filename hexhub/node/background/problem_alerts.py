"""The leader's task that reports lasting problems, and their end."""

from __future__ import annotations

from functools import partial

from cluster import using_disk_reserve
from hexhub.domain.operations import problem_alerts
from hexhub.hub import Hub
from hexhub.runtime.task_runner import Task

INTERVAL_S = 60.0
ALERT_AFTER_S = 900.0
CLEAR_AFTER_S = 120.0
RENEWAL_S = 200.0


def task(hub: Hub) -> Task:
    """Return the task."""
    return Task("problem_alerts", partial(_report, hub), INTERVAL_S, leader_only=True)


async def _report(hub: Hub) -> None:
    history, store = hub.findings.history, hub.store
    with store.view() as view:
        alerts = problem_alerts.current(view, hub.now())
    for each in hub.findings.lasting_problems(ALERT_AFTER_S):
        first = each.findings[0]
        problem = problem_alerts.Problem(
            condition=each.id, title=each.title, effect=each.effect, members=each.members
        )
        if not problem_alerts.is_reported(alerts.get(each.id), problem, first.message):
            details = {"reason": first.message, "fix": first.fix, "manual": each.manual_path}
            with using_disk_reserve():  # the problem may be a full disk
                await store.transact_in_thread(
                    problem_alerts.open_alert, problem, details, hub.now()
                )

    def find_cleared() -> list[str]:
        return [
            name
            for name, each in alerts.items()
            if each.is_open and history.has_cleared(name, each.problem.members, CLEAR_AFTER_S)
        ]

    if find_cleared():
        # A restarted node has forgotten the failures that only a request or a probe reveals.
        await hub.checks.renew(RENEWAL_S)
        for name in () if hub.checks.is_renewing else find_cleared():
            with using_disk_reserve():
                await store.transact_in_thread(problem_alerts.close_alert, name, hub.now())
