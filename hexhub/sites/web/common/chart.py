"""SVG bar charts with text alternatives: weekly downloads and daily findings."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date, timedelta

from markupsafe import Markup

from hexhub.schema import DayFindings

WEEKS = 26
WIDTH, HEIGHT, GAP = 320, 64, 2
WIDE = 960
"""The width of a full-page chart."""
DAYS_MIN = 30
"""Shorter histories are padded on the left so that their bars are not misleadingly wide."""


def weekly(recent: Sequence[int], today: date) -> Markup | None:
    """Chart six months of daily downloads, given from yesterday backward. None without any."""
    sums = [sum(recent[7 * week : 7 * week + 7]) for week in reversed(range(WEEKS))]
    highest = max(sums)
    if not highest:
        return None
    label = f"Weekly downloads over six months: {sums[-1]:,} in the last week, peak {highest:,}"
    bars = [
        (count, f"{count:,} in the week from {today - timedelta(days=(WEEKS - at) * 7)}")
        for at, count in enumerate(sums)
    ]
    return _bars(bars, label)


def findings(days: Sequence[DayFindings]) -> Markup | None:
    """Chart daily findings. Returns None without findings or with under two days of data."""
    sums = [(day, day.critical + day.high + day.medium + day.low) for day in days]
    if len(sums) < 2 or not any(count for _, count in sums):
        return None
    bars = [
        (count, f"{count} on {day.day}: {day.critical} critical, {day.high} high")
        for day, count in sums
    ]
    label = f"Releases with findings by day; latest: {bars[-1][1]}"
    return _bars([(0, "")] * (DAYS_MIN - len(bars)) + bars, label, width=WIDE)


def _bars(bars: Sequence[tuple[int, str]], label: str, *, width: int = WIDTH) -> Markup:
    """Render a chart from (value, tooltip) pairs."""
    highest, step = max(count for count, _ in bars), width / len(bars)
    drawn = Markup("").join(
        Markup(
            '<rect x="{:.1f}" y="{:.1f}" width="{:.1f}" height="{:.1f}" rx="1"><title>{}</title></rect>'
        ).format(
            at * step,
            HEIGHT - _height(count, highest),
            max(step - GAP, 1),
            _height(count, highest),
            title,
        )
        for at, (count, title) in enumerate(bars)
    )
    return Markup(
        '<svg class="chart" viewBox="0 0 {} {}" role="img" aria-label="{}">{}'
        '<line class="base" x1="0" x2="{}" y1="{}" y2="{}"/></svg>'
    ).format(
        width,
        HEIGHT + 1,
        label,
        drawn,
        width,
        HEIGHT + 0.5,
        HEIGHT + 0.5,
    )


def _height(count: int, highest: int) -> float:
    return max(1.5, HEIGHT * count / highest) if count else 0.0
