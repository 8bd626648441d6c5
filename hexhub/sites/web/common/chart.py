"""SVG bar charts with text alternatives: weekly downloads, daily findings and daily use."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from datetime import date, timedelta

from markupsafe import Markup

from hexhub.schema import DayFindings

WEEKS = 26
WIDTH, HEIGHT, GAP = 320, 64, 2
WIDE = 960
"""The width of a full-page chart."""
DAYS_MIN = 30
"""Shorter histories are padded on the left so that their bars are not misleadingly wide."""
PLOT_HEIGHT = 120
"""In pixels. A chart with axes has relative widths, so its text does not shrink on a phone."""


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


def daily(
    days: Mapping[date, Mapping[str, int] | None],
    label: str,
    format_tick: Callable[[int], str],
    format_value: Callable[[int], str],
) -> Markup:
    """Chart stacked daily values with axes. A day without data is shaded, unlike a zero."""
    top = 2 * _round_up(max(sum((each or {}).values()) for each in days.values()) / 2)
    step = 100 / len(days)
    parts = [
        Markup(
            '<line class="base" x1="0" x2="100%" y1="{0}" y2="{0}"/>'
            '<text x="-8" y="{0}" dy="4" text-anchor="end">{1}</text>'
        ).format(PLOT_HEIGHT * (1 - tick / top) + 0.5, format_tick(tick))
        for tick in (0, top // 2, top)
    ]
    for at, (day, values) in enumerate(days.items()):
        name = f"{day:%b} {day.day}"
        if values is None:
            parts.append(_column("none", at * step, step, 0, PLOT_HEIGHT, f"{name}: no data"))
        y = float(PLOT_HEIGHT)
        for number, (series, value) in enumerate((values or {}).items()):
            if value:
                height = max(1.0, PLOT_HEIGHT * value / top)
                y -= height
                title = f"{name}, {series}: {format_value(value)}"
                parts.append(
                    _column(f"series-{number}", (at + 0.12) * step, step * 0.76, y, height, title)
                )
        if (len(days) - 1 - at) % 7 == 0:
            text = Markup('<text x="{:.2f}%" y="{}" text-anchor="middle">{}</text>')
            parts.append(text.format((at + 0.5) * step, PLOT_HEIGHT + 18, name))
    chart = Markup('<svg class="daily" height="{}" role="img" aria-label="{}">{}</svg>')
    return chart.format(PLOT_HEIGHT + 24, label, Markup("").join(parts))


def _round_up(value: float) -> int:
    """Return the next whole number that makes a readable tick."""
    unit: int = 10 ** (len(str(int(value))) - 1)
    ticks = (unit * tenths // 10 for tenths in (10, 15, 20, 25, 30, 40, 50, 60, 80, 100))
    return next(each for each in ticks if each >= value)


def _column(kind: str, x: float, width: float, y: float, height: float, title: str) -> Markup:
    return Markup(
        '<rect class="{}" x="{:.2f}%" width="{:.2f}%" y="{:.1f}" height="{:.1f}"><title>{}</title></rect>'
    ).format(kind, x, width, y, height, title)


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
