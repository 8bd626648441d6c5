"""Daily download counts of releases, and their totals by period."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import date, timedelta

from cluster import Transaction, View
from hexhub.schema import Downloads, Release

Counts = Mapping[tuple[str, str, str, str], int]
"""(repository, package, version, day) to the number of downloads."""

WINDOWS = {"day": 1, "week": 7, "recent": 90}
"""Full days before today in each period; `all` covers everything before today."""


def add(tx: Transaction, counts: Counts) -> None:
    """Increment the daily download counts of releases, skipping deleted releases."""
    for (repository, package, version, day), count in counts.items():
        if tx.get(Release, repository, package, version) is None:
            continue
        row = tx.get(Downloads, repository, package, version, day)
        tx.put(
            Downloads(
                repository=repository,
                package=package,
                version=version,
                day=day,
                count=count + (row.count if row else 0),
            )
        )


def totals_by_period(rows: Iterable[Downloads], today: date) -> dict[str, int]:
    """Sum downloads by period, excluding today. Periods without downloads are omitted."""
    sums: dict[str, int] = {}
    for row in rows:
        age = (today - date.fromisoformat(row.day)).days
        if age < 1 or not row.count:
            continue
        for name, days in WINDOWS.items():
            if age <= days:
                sums[name] = sums.get(name, 0) + row.count
        sums["all"] = sums.get("all", 0) + row.count
    return sums


def of_package(view: View, repository: str, name: str, today: date) -> dict[str, int]:
    """Return a package's download totals by period."""
    return totals_by_period(view.scan(Downloads, repository, name), today)


def of_release(view: View, release: Release, today: date) -> int:
    """Return a release's total download count, excluding today."""
    rows = view.scan(Downloads, release.repository, release.package, release.version)
    return totals_by_period(rows, today).get("all", 0)


def series(
    view: View, release: Release, *, by: str, after: date | None, before: date | None, today: date
) -> list[tuple[str, int]]:
    """Downloads of a release by `day` or `month`, oldest first; bounds are inclusive."""
    length = 10 if by == "day" else 7
    sums: dict[str, int] = {}
    last = min(before, today - timedelta(days=1)) if before else today - timedelta(days=1)
    for row in view.scan(Downloads, release.repository, release.package, release.version):
        day = date.fromisoformat(row.day)
        if row.count and (after is None or day >= after) and day <= last:
            sums[row.day[:length]] = sums.get(row.day[:length], 0) + row.count
    return sorted(sums.items())
