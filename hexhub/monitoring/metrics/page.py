"""The Prometheus registry of a node. Labels use route patterns, not paths, to bound cardinality."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import accumulate
from typing import Protocol

from prometheus_client import (
    CollectorRegistry,
    Counter,
    Gauge,
    Metric,
    ProcessCollector,
    generate_latest,
)
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.registry import Collector

from hexhub import __version__
from hexhub.monitoring.metrics.mirror import MirrorCollector
from hexhub.monitoring.metrics.node import NodeCollector
from hexhub.monitoring.metrics.request_stats import BOUNDS, TIMES, RequestStats

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"


PRIVATE_ROUTES = re.compile(r"\{(repository|organization)\}|^/orgs\b")
"""Routes whose counts would reveal activity in private repositories."""
PRIVATE_ROUTE_LABEL = "organizations"
"""The `route` label that aggregates those routes for unauthorized scrapers."""


class RequestCollector(Collector):
    """Base class of request collectors. Private routes are aggregated unless `everything`."""

    def __init__(self, tallies: RequestStats) -> None:
        self._tallies = tallies
        self.everything = False

    def requests(self) -> Iterator[tuple[tuple[str, str, str], list[float]]]:
        """Yield each (route, method, status) with its duration histogram."""
        found: dict[tuple[str, str, str], list[float]] = {}
        for (route, method, status), times in self._tallies.sums.requests.items():
            kind = (route, method, str(status))
            if not self.everything and PRIVATE_ROUTES.search(route):
                # Preserve error statuses so that alerts still work.
                kind = (PRIVATE_ROUTE_LABEL, "any", str(status) if status >= 400 else "200")
            summed = found.get(kind)
            found[kind] = times if summed is None else _sum(summed, times)
        yield from found.items()


def _sum(one: list[float], two: list[float]) -> list[float]:
    return [left + right for left, right in zip(one, two, strict=True)]


class RequestCounts(RequestCollector):
    def collect(self) -> Iterator[Metric]:
        """Yield the Prometheus request counter by route, method and status."""
        family = CounterMetricFamily(
            "hexhub_http_requests", "Completed requests.", labels=("route", "method", "status")
        )
        for kind, times in self.requests():
            family.add_metric(kind, sum(times[:-1]))
        yield family


class RequestDurations(RequestCollector):
    def collect(self) -> Iterator[Metric]:
        """Yield the Prometheus histogram of request durations by route."""
        family = HistogramMetricFamily(
            "hexhub_http_request_duration_seconds",
            "Time from the request headers to the end of the response.",
            labels=("route",),
        )
        routes: dict[str, list[float]] = {}
        for (route, _, _), times in self.requests():
            routes[route] = _sum(routes.get(route, [0.0] * TIMES), times)
        bounds = [*map(str, BOUNDS), "+Inf"]
        for route, times in routes.items():
            buckets = list(zip(bounds, accumulate(times[:-1]), strict=True))
            family.add_metric((route,), buckets, times[-1])
        yield family


class Processes(Protocol):
    """The pool of reader processes."""

    @property
    def running(self) -> int:
        """The number of running reader processes."""

    @property
    def restarts(self) -> int:
        """The number of reader processes restarted after an unexpected exit."""

    async def collect(self) -> None:
        """Merge the readers' statistics into this process's, with a timeout."""

    def renew(self) -> None:
        """Drain every reader process so that it is replaced without losing a connection."""


class ReaderCollector(Collector):
    def __init__(self) -> None:
        self.readers: Processes | None = None

    def collect(self) -> Iterator[Metric]:
        """Yield Prometheus metrics for running and restarted reader processes."""
        if self.readers is None:
            return
        yield GaugeMetricFamily("hexhub_readers", "Reader processes.", value=self.readers.running)
        yield CounterMetricFamily(
            "hexhub_reader_restarts",
            "Reader processes restarted after an unexpected exit.",
            value=self.readers.restarts,
        )


class CacheResults(Collector):
    """Response cache hits, and the reason for every other request."""

    REASONS = ("miss", "method", "uncacheable", "no_keepalive", "header", "framing", "traced")

    def __init__(self, node: NodeCollector) -> None:
        self._node = node
        self.counts = dict.fromkeys(self.REASONS, 0)

    def collect(self) -> Iterator[Metric]:
        """Yield the Prometheus counter of response cache hits, misses and bypasses."""
        family = CounterMetricFamily(
            "hexhub_response_cache_requests",
            "Requests by response cache result: hit, miss, or the reason for a bypass.",
            labels=("result",),
        )
        server = self._node.listening
        for result, count in ({"hit": server.cache_hits if server else 0} | self.counts).items():
            family.add_metric((result,), count)
        yield family


class Metrics:
    def __init__(self) -> None:
        self.registry = CollectorRegistry()
        self.tallies = RequestStats()
        self.requests = RequestCounts(self.tallies)
        self.durations = RequestDurations(self.tallies)
        self.registry.register(self.requests)
        self.registry.register(self.durations)
        self.in_flight = 0
        Gauge(
            "hexhub_http_requests_in_flight", "Requests in progress.", registry=self.registry
        ).set_function(lambda: self.in_flight)
        self.refusals = Counter(
            "hexhub_repository_refusals",
            "Requests for registry entries and tarballs that were not served, by cause.",
            ("kind",),
            registry=self.registry,
        )
        self.processes = ReaderCollector()
        self.registry.register(self.processes)
        self.node = NodeCollector()
        self.registry.register(self.node)
        self.cache_results = CacheResults(self.node)
        self.registry.register(self.cache_results)
        ProcessCollector(registry=self.registry)
        self.mirror = MirrorCollector()
        self.registry.register(self.mirror)
        build = Gauge(
            "hexhub_build_info", "Version of this node.", ("version",), registry=self.registry
        )
        build.labels(version=__version__).set(1)

    def count_requests(self, status_min: int = 0) -> int:
        """Count requests without health checks, which receive 503 during every normal startup."""
        return sum(
            int(sum(times[:-1]))
            for (route, _, status), times in self.tallies.sums.requests.items()
            if status >= status_min and not route.startswith("/health")
        )

    def observe(self, route: str, method: str, status: int, seconds: float) -> None:
        """Count one request."""
        self.tallies.add(route, method, status, seconds)

    async def collect(self) -> None:
        """Refresh table totals and merge the counters of the reader processes."""
        await self.node.refresh_totals()
        if self.processes.readers is not None:
            await self.processes.readers.collect()

    def render(self, *, everything: bool) -> bytes:
        """Render the Prometheus text format. `everything` includes private repository data."""
        for each in (self.requests, self.durations, self.node):
            each.everything = everything
        return generate_latest(self.registry)
