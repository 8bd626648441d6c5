"""SVG sparklines of this node's metrics over the last hour."""

from __future__ import annotations

from collections.abc import Callable

from hexhub.metrics.history import SPAN_S, History, Rates, Sample

WIDTH, HEIGHT = 240, 48
"""The SVG viewBox size. Pages scale it to fit."""
MARGIN = 2
SPAN_MIN_S = 600.0
"""The minimum time span of the x axis, which grows with uptime."""

VALUES: dict[str, Callable[[Rates], float | None]] = {
    "rate": lambda each: each.rate,
    "errors": lambda each: each.errors,
    "latency": lambda each: each.latency_ms,
    "hits": lambda each: each.hits,
}
Y_RANGE_MIN = {"rate": 1.0, "errors": 1.0, "latency": 1.0, "hits": 1.0}
"""The minimum range of each y axis, so that noise does not look like a spike."""


def points(history: History, now: Sample) -> dict[str, str]:
    """Return the SVG `points` attribute of each sparkline, skipping samples without a value."""
    figures = list(history.figures(now))
    return {f"{name}:line": _points(figures, name) for name in VALUES}


def _points(figures: list[tuple[float, Rates]], name: str) -> str:
    span = min(SPAN_S, max([SPAN_MIN_S, *(ago for ago, _ in figures)]))
    found = [(ago, VALUES[name](each)) for ago, each in figures]
    known = [(ago, value) for ago, value in found if value is not None]
    top = max([Y_RANGE_MIN[name], *(value for _, value in known)])
    return " ".join(
        f"{WIDTH * (1 - min(ago / span, 1)):.1f},"
        f"{HEIGHT - MARGIN - (HEIGHT - 2 * MARGIN) * value / top:.1f}"
        for ago, value in known
    )
