"""Prometheus metrics of the mirror. Labels never contain package names, to bound cardinality."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from prometheus_client import Metric
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.registry import Collector

from hexhub.mirror.complete.imported_mirror import TransferStatus
from hexhub.mirror.complete.status import State, Status
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.named_upstreams import OpenUpstream

STATES = ("closed", "half-open", "open")


class MirrorCollector(Collector):
    """Reads the mirror's counters on each scrape."""

    def __init__(self) -> None:
        self.mirror: Mirror | None = None
        self.named: Iterable[OpenUpstream] = ()

    def collect(self) -> Iterator[Metric]:
        """Yield the mirror's Prometheus metrics, if it is enabled, and those of named upstreams."""
        yield from self._collect_named()
        yield self._collect_signature_failures()
        if self.mirror is None:
            return
        mirror, statistics = self.mirror, self.mirror.statistics()
        for name, meaning, label, counts in (
            (
                "answers",
                "Files served by the mirror, by state.",
                "state",
                statistics.answers,
            ),
            ("refused", "Requests refused by rules.", "kind", mirror.active_rules.refused),
            ("upstream_requests", "Requests to the upstream.", "result", mirror.upstream.results),
        ):
            family = CounterMetricFamily(f"hexhub_mirror_{name}", meaning, labels=[label])
            for value, count in counts.items():
                family.add_metric([value], count)
            yield family
        circuit = GaugeMetricFamily(
            "hexhub_mirror_circuit", "1 for the current circuit breaker state.", labels=["state"]
        )
        is_unverifiable = mirror.trust.obstacle and not mirror.upstream.settings.offline
        current = "open" if is_unverifiable else mirror.upstream.circuit.state
        for state in STATES:
            circuit.add_metric([state], float(current == state))
        yield circuit
        yield GaugeMetricFamily(
            "hexhub_mirror_removed_upstream",
            "Cached tarballs of releases that the upstream removed, perhaps as malware.",
            value=mirror.cached.removed_count,
        )
        yield GaugeMetricFamily(
            "hexhub_mirror_fetches",
            "Files being fetched from the upstream.",
            value=statistics.under_way,
        )
        yield GaugeMetricFamily(
            "hexhub_mirror_lists_current",
            "1 while the upstream's polled lists are recent enough to serve packages without "
            "revalidation.",
            value=float(statistics.are_lists_current),
        )
        yield GaugeMetricFamily(
            "hexhub_mirror_upstream_slow",
            "1 while cached files are served without waiting, because the upstream is slow.",
            value=float(mirror.upstream.is_slow("repo")),
        )
        yield GaugeMetricFamily(
            "hexhub_mirror_read_ahead_degraded",
            "1 while read-ahead has been suspended for a day or more.",
            value=float(statistics.lasting_suspension is not None),
        )
        yield GaugeMetricFamily(
            "hexhub_mirror_lagging_packages",
            "Packages in use that have been behind a working upstream for 15 minutes or more.",
            value=len(statistics.lagging),
        )
        yield from _collect_complete(statistics.complete)
        yield from _collect_transfer(mirror.imported.status())

    def _collect_signature_failures(self) -> Metric:
        family = GaugeMetricFamily(
            "hexhub_upstream_signature_failures",
            "Registry files of each upstream that have had a bad signature for five minutes.",
            labels=["upstream"],
        )
        for mirror in filter(None, (self.mirror, *(each.mirror for each in self.named))):
            family.add_metric([mirror.upstream.name], len(mirror.signature_failures.lasting()))
        return family

    def _collect_named(self) -> Iterator[Metric]:
        requests = CounterMetricFamily(
            "hexhub_upstream_requests",
            "Requests to each vendor repository.",
            labels=["upstream", "result"],
        )
        circuit = GaugeMetricFamily(
            "hexhub_upstream_circuit_open",
            "1 while requests to a vendor repository are paused after failures.",
            labels=["upstream"],
        )
        for each in self.named:
            upstream = each.mirror.upstream
            for result, count in upstream.results.items():
                requests.add_metric([upstream.name, result], count)
            circuit.add_metric([upstream.name], float(upstream.circuit.state != "closed"))
        yield from (requests, circuit)


def _collect_transfer(status: TransferStatus) -> Iterator[Metric]:
    yield GaugeMetricFamily(
        "hexhub_mirror_transfer_timestamp_seconds",
        "Time of the upstream lists in the newest imported transfer.",
        value=status.created_at.timestamp() if status.created_at else None,
    )
    files = GaugeMetricFamily(
        "hexhub_mirror_transfer_files", "Files in the imported lists, by state.", labels=["state"]
    )
    counts = {"gap": status.gaps, "unconfirmed": status.unconfirmed, "excluded": status.excluded}
    counts["stored"] = max(0, status.files - sum(counts.values()))
    for state, count in counts.items() if status.files or status.gaps else ():
        files.add_metric([state], count)
    yield files


def _collect_complete(status: Status) -> Iterator[Metric]:
    """The metrics have no samples while the setting is off, so that no alert on their age fires."""
    is_on = status.state is not State.OFF
    files = GaugeMetricFamily(
        "hexhub_mirror_complete_files", "Files that the upstream lists, by state.", labels=["state"]
    )
    for state in ("stored", "pending", "failed", "excluded") if is_on else ():
        files.add_metric([state], getattr(status, state))
    yield files
    for name, meaning, value in (
        (
            "timestamp_seconds",
            "Time of the latest upstream lists for which no file was pending; 0: none.",
            status.complete_at.timestamp() if status.complete_at else 0,
        ),
        ("remaining_bytes", "Estimated size of the pending files.", status.remaining_bytes),
        ("remaining_seconds", "Estimated time until no file is pending.", status.remaining_seconds),
        ("degraded", "1 while the complete mirror stays incomplete.", status.is_degraded),
        (
            "stopped",
            "1 while space, the quota or failures have stopped the fill.",
            status.is_stopped,
        ),
        (
            "uncopied_files",
            "Files that this node has yet to copy from other members; NaN if that is unknown.",
            float("nan") if status.uncopied_files is None else status.uncopied_files,
        ),
    ):
        sample = float(value or 0) if is_on else None
        yield GaugeMetricFamily(f"hexhub_mirror_complete_{name}", meaning, value=sample)
