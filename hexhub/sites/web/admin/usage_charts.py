"""Builds the overview's charts of the last 30 days, and the table with the same figures."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import date, timedelta

from markupsafe import Markup

from cluster import View
from hexhub.domain.catalog import daily_usage
from hexhub.domain.catalog.daily_usage import CACHE, HOSTED, PUBLISHES, SAVED_BYTES, UPSTREAM
from hexhub.sites.web.common import chart
from hexhub.sites.web.common.formatting import short, size

PACKAGES_SHOWN = 10
DOWNLOADS = {CACHE: "From the cache", UPSTREAM: "Cache misses", HOSTED: "Published here"}
REFUSALS = {name: name.capitalize() for name in daily_usage.REFUSALS}
STORAGE = {CACHE: "Cached files", HOSTED: "Published files"}

Days = Mapping[date, Mapping[str, int] | None]


@dataclass(frozen=True, slots=True)
class Figure:
    """One chart. `totals` and each of `days` have a formatted value per series."""

    title: str
    unit: str
    headline: str
    svg: Markup | None
    """None if every value is zero."""
    totals: dict[str, str]
    days: dict[date, list[str]]
    note: str


@dataclass(frozen=True, slots=True)
class Usage:
    """`figures` is empty on a hub that has neither counted nor stored anything."""

    figures: list[Figure]
    packages: list[tuple[str, int]]
    has_gaps: bool = False

    @property
    def empty(self) -> str:
        """One sentence in place of the charts without a value."""
        *rest, last = [each.title.lower() for each in self.figures if not each.svg] or [""]
        return last and f"No {', '.join(rest)}{' or ' * bool(rest)}{last} in this period."


def build(view: View, today: date, stored_now: Mapping[str, int]) -> Usage:
    """Read the daily totals. `stored_now` has the current storage sizes."""
    rows = daily_usage.recent(view, today)
    counts = {day: row.totals if row else None for day, row in rows.items()}
    if not any((*counts.values(), *stored_now.values())):
        return Usage([], [])
    totals, packages = Counter[str](), Counter[str]()
    for row in filter(None, rows.values()):
        totals.update(row.totals)
        packages.update(row.packages)
    # The size is measured when a day begins, so it is the final size of the day before.
    measured = {day: row.storage for day, row in rows.items() if row and row.storage}
    stored: dict[date, Mapping[str, int] | None] = {
        day: measured.get(day + timedelta(days=1), measured.get(day)) if row else None
        for day, row in rows.items()
    }
    stored[today] = stored_now
    growth = sum(stored_now.values()) - sum(next(iter(measured.values()), stored_now).values())
    trend = f", {'up' if growth > 0 else 'down'} {size(abs(growth))}" if growth else ""
    figures = [
        _figure("Downloads", "tarballs per day", DOWNLOADS, counts, totals),
        _figure(
            "Cache savings",
            "bytes sent from the cache per day",
            {SAVED_BYTES: "Saved"},
            counts,
            totals,
            size,
        ),
        _figure("Storage", f"size per day{trend}", STORAGE, stored, stored_now, size),
        _figure("Publishes", "uploads per day", {PUBLISHES: "Publishes"}, counts, totals),
        _figure(
            "Refusals",
            "requests per day",
            REFUSALS,
            counts,
            totals,
            note="Refusals do not count mix builds that fail because the registry omits a blocked release.",
        ),
    ]
    return Usage(figures, packages.most_common(PACKAGES_SHOWN), None in rows.values())


def _figure(
    title: str,
    unit: str,
    series: Mapping[str, str],
    days: Days,
    totals: Mapping[str, int],
    format_value: Callable[[int], str] = "{:,}".format,
    note: str = "",
) -> Figure:
    def select(values: Mapping[str, int]) -> dict[str, int]:
        return {label: values.get(name, 0) for name, label in series.items()}

    selected = {day: None if values is None else select(values) for day, values in days.items()}
    headline = format_value(sum(select(totals).values()))
    label = f"{title} in the last 30 days: {headline}. The table of daily figures has each value."
    has_values = any(any(values.values()) for values in selected.values() if values)
    return Figure(
        title,
        unit,
        headline,
        chart.daily(selected, label, size if format_value is size else short, format_value)
        if has_values
        else None,
        {name: format_value(value) for name, value in select(totals).items()},
        {
            day: list(map(format_value, values.values())) if values else ["no data"] * len(series)
            for day, values in selected.items()
        },
        note,
    )
