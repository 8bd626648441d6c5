"""Prometheus metrics for the integrity of the tables."""

from __future__ import annotations

from collections.abc import Iterator

from prometheus_client import Metric
from prometheus_client.core import GaugeMetricFamily

from cluster import Node
from cluster.maintenance import damaged_tables


def table_metrics(node: Node) -> Iterator[Metric]:
    """Yield the results of the node's table checks."""
    integrity = node.integrity
    rebuild = damaged_tables.last_rebuild(node.settings.directory)
    for name, meaning, value in (
        (
            "hexhub_tables_differing_members",
            "Members whose rows differ from the others'.",
            len(integrity.differing),
        ),
        (
            "hexhub_tables_unchecked_members",
            "Members that the last table check did not cover.",
            len(integrity.not_compared),
        ),
        (
            "hexhub_tables_check_timestamp_seconds",
            "When the tables were last checked; 0: not since startup.",
            integrity.compared_at,
        ),
        (
            "hexhub_tables_rebuild_timestamp_seconds",
            "When damaged tables were rebuilt from the snapshot; 0: no such files are retained.",
            rebuild.at if rebuild else 0,
        ),
        (
            "hexhub_snapshot_transfer_failing",
            "1 from a failed snapshot transfer until this node has caught up.",
            bool(integrity.transfer_failure),
        ),
    ):
        yield GaugeMetricFamily(name, meaning, value=float(value))
