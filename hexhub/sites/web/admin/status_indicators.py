"""The status indicators of the overview: cluster, backup, upstream and background tasks."""

from __future__ import annotations

from datetime import timedelta

from hexhub.backup.directory import DirectorySchedule
from hexhub.domain.operations import backups
from hexhub.hub import Hub
from hexhub.sites.web.admin import upstream
from hexhub.sites.web.common.formatting import ago

A_DAY = timedelta(days=1)

Indicator = tuple[str, str]
"""The status text and the CSS class of its badge."""


def collect_indicators(hub: Hub) -> dict[str, Indicator]:
    """Return all indicators, keyed by their name in the live event stream."""
    return {
        "light:cluster": _cluster(hub),
        "light:backup": _backup(hub),
        "light:upstream": _upstream(hub),
        "light:tasks": _tasks(hub),
    }


def _tasks(hub: Hub) -> Indicator:
    failing = [name for name, each in hub.tasks.statuses.items() if each.consecutive_failures]
    if failing:
        return f"{failing[0] if len(failing) == 1 else len(failing)} failing", "badge bad"
    return "none failing", "badge good"


def _cluster(hub: Hub) -> Indicator:
    status = hub.node.status()
    away = [member.name for member in status.members if not member.reachable]
    if status.replica and not status.quorum:
        return "disconnected", "badge bad"
    if not status.quorum:
        return "no quorum: read-only", "badge bad"
    if away:
        return f"{', '.join(away[:3])} unreachable", "badge warn"
    if hub.node.drained:
        return f"{status.node} is drained", "badge warn"
    if len({member.version for member in status.members if member.version}) > 1:
        return "members run different versions", "badge warn"
    if any(each.kind == "conflict" for each in hub.settings.differences()):
        return "members have different settings", "badge warn"
    count = len(status.members)
    return ("one node, running" if count < 2 else f"all {count} nodes reachable"), "badge good"


def _backup(hub: Hub) -> Indicator:
    """Report the age of the newest backup on any node. It is overdue after two intervals."""
    with hub.store.view() as view:
        outcomes = backups.outcomes(view).values()
    success_times = [each.at for each in outcomes if each.error is None]
    schedule, now = hub.backups, hub.now()
    if schedule is not None and schedule.last is not None:
        success_times.append(schedule.last)
    if not success_times:
        if schedule is None:
            return "not configured", "badge warn"
        return ("failed", "badge bad") if schedule.failures else ("none yet", "badge warn")
    late = now - max(success_times) > 2 * (schedule.every if schedule else A_DAY)
    tables_only = isinstance(schedule, DirectorySchedule) and schedule.tables_only
    summary = ago(max(success_times), now) + (", tables only" if tables_only else "")
    return summary, "badge bad" if late else "badge good"


def _upstream(hub: Hub) -> Indicator:
    state = upstream.state(hub)
    if state is None:
        return "disabled", "badge"
    last = state["last_answer"]
    summary = f"{state['words']}, {ago(last, hub.now())}" if last else str(state["words"])
    return summary, f"badge {state['mark']}".strip()
