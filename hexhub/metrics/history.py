"""What this node did in the last hour, from counters that are read every half minute."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import pairwise
from typing import TYPE_CHECKING

from hexhub.task_runner import Task

if TYPE_CHECKING:
    from hexhub.metrics.page import Metrics
    from hexhub.repositories.mirror import Mirror

EVERY_S = 30.0
SPAN_S = 3600.0


@dataclass(frozen=True, slots=True)
class Sample:
    """Counters at one moment; `seconds` is the total duration of `timed` requests, `hits` are those of
    the `asked` files of the upstream that were cached.
    """

    at: float
    requests: float = 0.0
    errors: float = 0.0
    seconds: float = 0.0
    timed: float = 0.0
    asked: float = 0.0
    hits: float = 0.0


@dataclass(frozen=True, slots=True)
class Figures:
    """What happened between two samples; None where nothing did that could be measured."""

    rate: float
    errors: float
    latency_ms: float | None
    hits: float | None


def sample(metrics: Metrics, mirror: Mirror | None) -> Sample:
    """The counters since the node started."""
    requests = errors = seconds = timed = 0.0
    for family in (metrics.requests, metrics.durations):
        for metric in family.collect():
            for each in metric.samples:
                if each.name == "hexhub_http_requests_total":
                    requests += each.value
                    errors += each.value if each.labels["status"].startswith("5") else 0
                elif each.name.endswith("_sum"):
                    seconds += each.value
                elif each.name.endswith("_count"):
                    timed += each.value
    answers = mirror.mirrored.answers if mirror is not None else {}
    asked = sum(answers.values())
    hits = asked - answers.get("miss", 0)
    return Sample(time.monotonic(), requests, errors, seconds, timed, asked, hits)


def between(before: Sample, after: Sample) -> Figures:
    """Errors are those of a minute, the rate is that of a second."""
    elapsed = max(after.at - before.at, 0.001)
    timed, asked = after.timed - before.timed, after.asked - before.asked
    return Figures(
        rate=(after.requests - before.requests) / elapsed,
        errors=(after.errors - before.errors) / elapsed * 60,
        latency_ms=(after.seconds - before.seconds) / timed * 1000 if timed else None,
        hits=(after.hits - before.hits) / asked if asked else None,
    )


class History:
    """The samples of the last hour."""

    def __init__(self) -> None:
        self.samples: deque[Sample] = deque(maxlen=int(SPAN_S / EVERY_S) + 1)

    def task(self, take: Callable[[], Sample]) -> Task:
        """Take a sample every 30 seconds."""

        async def step() -> None:
            self.samples.append(take())

        return Task("metrics_history", step, EVERY_S, initial_delay_s=0)

    def figures(self, now: Sample) -> Iterator[tuple[float, Figures]]:
        """The figures of each half minute, and how many seconds ago it ended."""
        for before, after in pairwise((*self.samples, now)):
            if after.at - before.at >= 1:
                yield now.at - after.at, between(before, after)
