"""The last hour of request statistics for the admin dashboard, sampled every 30 seconds."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import pairwise
from typing import TYPE_CHECKING

from hexhub.runtime.task_runner import Task

if TYPE_CHECKING:
    from hexhub.hub import Hub
    from hexhub.metrics.request_stats import RequestStats

EVERY_S = 30.0
SPAN_S = 3600.0


@dataclass(frozen=True, slots=True)
class Sample:
    """Cumulative counters at one point in time.

    `seconds` is the total duration of `timed` requests. `mirror_requests` counts mirror requests, and `hits`
    those served from the cache.
    """

    at: float
    requests: float = 0.0
    errors: float = 0.0
    seconds: float = 0.0
    timed: float = 0.0
    mirror_requests: float = 0.0
    hits: float = 0.0


@dataclass(frozen=True, slots=True)
class Rates:
    """Rates between two samples. A value is None if there were no requests to measure."""

    rate: float
    errors: float
    latency_ms: float | None
    hits: float | None


def sample(tallies: RequestStats, hub: Hub) -> Sample:
    """Read the counters accumulated since the node started."""
    requests = errors = seconds = 0.0
    for (_, _, status), times in tallies.sums.requests.items():
        count = sum(times[:-1])
        requests += count
        errors += count if status >= 500 else 0
        seconds += times[-1]
    answers = hub.mirror.cache.answers if hub.mirror is not None else {}
    mirror_requests = sum(answers.values())
    hits = mirror_requests - answers.get("miss", 0)
    return Sample(hub.clock.monotonic(), requests, errors, seconds, requests, mirror_requests, hits)


def rates_between(before: Sample, after: Sample) -> Rates:
    """Compute requests per second, errors per minute, mean latency and the cache hit ratio."""
    elapsed = max(after.at - before.at, 0.001)
    timed, mirror_requests = (
        after.timed - before.timed,
        after.mirror_requests - before.mirror_requests,
    )
    return Rates(
        rate=(after.requests - before.requests) / elapsed,
        errors=(after.errors - before.errors) / elapsed * 60,
        latency_ms=(after.seconds - before.seconds) / timed * 1000 if timed else None,
        hits=(after.hits - before.hits) / mirror_requests if mirror_requests else None,
    )


class History:
    """The samples of the last hour."""

    def __init__(self) -> None:
        self.samples: deque[Sample] = deque(maxlen=int(SPAN_S / EVERY_S) + 1)

    def task(self, take: Callable[[], Sample]) -> Task:
        """Return the task that samples the request counters every 30 seconds."""

        async def step() -> None:
            self.samples.append(take())

        return Task("metrics_history", step, EVERY_S, initial_delay_s=0)

    def figures(self, now: Sample) -> Iterator[tuple[float, Rates]]:
        """Yield each interval's age in seconds and its rates."""
        for before, after in pairwise((*self.samples, now)):
            if after.at - before.at >= 1:
                yield now.at - after.at, rates_between(before, after)
