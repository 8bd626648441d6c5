"""Prometheus metrics of the background tasks."""

from __future__ import annotations

from collections.abc import Iterator

from prometheus_client import Metric
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

from hexhub.runtime.task_runner import TaskRunner


def task_metrics(runner: TaskRunner) -> Iterator[Metric]:
    """Build the Prometheus metrics of the background tasks, with one series per task."""
    last_success = GaugeMetricFamily(
        "hexhub_task_last_success_timestamp_seconds",
        "When a background task last succeeded on this node; 0: not since startup.",
        labels=["task"],
    )
    failures = CounterMetricFamily(
        "hexhub_task_failures", "Failed runs of a background task.", labels=["task"]
    )
    consecutive = GaugeMetricFamily(
        "hexhub_task_consecutive_failures", "Failed runs since the last success.", labels=["task"]
    )
    running = GaugeMetricFamily(
        "hexhub_task_running_seconds", "Duration of the current run; 0: idle.", labels=["task"]
    )
    now = runner.clock.timestamp()
    for name, status in runner.statuses.items():
        last_success.add_metric([name], status.last_success or 0)
        failures.add_metric([name], status.failures)
        consecutive.add_metric([name], status.consecutive_failures)
        running.add_metric([name], now - (status.running_since or now))
    yield from (last_success, failures, consecutive, running)
