"""Runs the tasks through which in-process members check themselves and share their findings."""

from hexhub.node.background.health_monitor import HealthMonitor


def monitored(hub):
    return hub.tasks.running([HealthMonitor(hub).task(), hub.checks.task()])
