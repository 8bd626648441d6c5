"""Daily download counts of releases, and their totals by period.

The daily rows are the source of truth. A `DownloadTotal` lets readers skip a release's older rows,
so every change of a daily row must go through this module. Releases before 0.4.0 do not maintain
totals, and none is stored while one of them is a member.

A total covers the days before yesterday, and readers add the later rows. A change of a covered day
deletes the total, and `services/usage/download_totals.py` rebuilds it, so a move or removal needs no
particular order.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import date, timedelta
from itertools import islice, takewhile
from operator import add as plus

from cluster import Transaction, View
from hexhub.schema import Downloads, DownloadTotal, Release

Counts = Mapping[tuple[str, str, str, str], int]
"""(repository, package, version, day) to the number of downloads."""
ReleaseKey = tuple[str, str, str]

WINDOWS = {"day": 1, "week": 7, "recent": 90}
"""Full days before today in each period; `all` covers everything before today."""
RECENT_DAYS = 26 * 7
"""The days that a total lists individually, for the periods and the weekly chart."""
UPDATE_RELEASES_MAX = 100
UPDATE_ROWS_MAX = 2000


@dataclass(slots=True)
class Summary:
    """The downloads of a package or release."""

    before_today: int = 0
    recent: list[int] = field(default_factory=lambda: [0] * RECENT_DAYS)
    """The daily counts from yesterday backward."""
    today: dict[str, int] = field(default_factory=dict)
    """Today's counts by version, when the summary was read."""

    def as_of_tomorrow(self, today: int) -> Summary:
        """Return a summary whose periods end with today's count. Pages use it, and the API does not."""
        return Summary(self.before_today + today, [today, *self.recent[:-1]])

    def by_period(self) -> dict[str, int]:
        """Sum downloads by period, excluding today. Periods without downloads are omitted."""
        sums = {name: sum(self.recent[:days]) for name, days in WINDOWS.items()}
        return {name: count for name, count in (sums | {"all": self.before_today}).items() if count}


def add(tx: Transaction, counts: Counts) -> None:
    """Increment the daily download counts of releases, skipping deleted releases."""
    for (repository, package, version, day), count in counts.items():
        if tx.get(Release, repository, package, version) is not None:
            _increment(tx, (repository, package, version), day, count)


def delete_day(tx: Transaction, row: Downloads) -> None:
    """Delete a daily row, and the total that may include it."""
    tx.delete(row)
    tx.delete(_empty_total((row.repository, row.package, row.version), row.day))


def move_day(tx: Transaction, row: Downloads, target: str) -> None:
    """Move a daily row to another repository, adding it to the downloads counted there."""
    delete_day(tx, row)
    _increment(tx, (target, row.package, row.version), row.day, row.count)


def _increment(tx: Transaction, key: ReleaseKey, day: str, count: int) -> None:
    repository, package, version = key
    row = tx.get(Downloads, *key, day)
    new = count + (row.count if row else 0)
    tx.put(Downloads(repository=repository, package=package, version=version, day=day, count=new))
    total = tx.get(DownloadTotal, *key)
    if total is not None and day <= total.through:
        # Unlike an update, a deletion keeps the transaction small. `update_totals` rebuilds it.
        tx.delete(total)


def update_totals(tx: Transaction, after: ReleaseKey | None, today: date) -> ReleaseKey | None:
    """Add the days before yesterday to the totals of one batch of releases.

    Yesterday is left out, because other nodes may still write it. Returns `after` for the next
    batch, or None at the end.
    """
    yesterday = (today - timedelta(days=1)).isoformat()
    after, left = after or ("", "", ""), UPDATE_ROWS_MAX
    for _ in range(UPDATE_RELEASES_MAX):
        first = next(tx.scan(Downloads, after=after), None)
        if first is None:
            return None
        key = first.repository, first.package, first.version
        total = tx.get(DownloadTotal, *key)
        later = tx.scan(Downloads, *key, after=(*key, total.through) if total else None)
        rows = list(islice(takewhile(lambda row: row.day < yesterday, later), left))
        if rows:
            tx.put(_extend(total or _empty_total(key, first.day), rows))
        left -= len(rows)
        if not left:
            break  # this release may have more rows
        after = key
    return after


def _empty_total(key: ReleaseKey, through: str) -> DownloadTotal:
    return DownloadTotal(repository=key[0], package=key[1], version=key[2], through=through)


def _extend(total: DownloadTotal, rows: list[Downloads]) -> DownloadTotal:
    """Return a total that also covers these later rows."""
    through = date.fromisoformat(rows[-1].day)
    recent = [0] * RECENT_DAYS
    _add_days(recent, _age(total.through, through), total.recent)
    for row in rows[-RECENT_DAYS:]:
        _add_days(recent, _age(row.day, through), (row.count,))
    while recent and not recent[-1]:
        recent.pop()
    return DownloadTotal(
        repository=total.repository,
        package=total.package,
        version=total.version,
        through=rows[-1].day,
        count=total.count + sum(row.count for row in rows),
        recent=tuple(recent),
    )


def _age(day: str, today: date) -> int:
    return (today - date.fromisoformat(day)).days


def _add_days(days: list[int], start: int, counts: tuple[int, ...]) -> None:
    """Add counts to `days` from the position `start` on, ignoring those beyond its end."""
    stop = start + len(counts)
    days[start:stop] = map(plus, days[start:stop], counts)


def summarize(view: View, *key: str, today: date) -> Summary:
    """Summarize a package (repository, name) or a release (repository, name, version)."""
    summary = Summary()
    for row in _totals_and_later_days(view, key, today):
        day, counts = (
            (row.day, (row.count,)) if isinstance(row, Downloads) else (row.through, row.recent)
        )
        if (age := _age(day, today)) >= 1:
            summary.before_today += row.count
            if age <= RECENT_DAYS:
                _add_days(summary.recent, age - 1, counts)
        elif age == 0:
            summary.today[row.version] = row.count
    return summary


def _totals_and_later_days(
    view: View, key: tuple[str, ...], today: date
) -> Iterator[DownloadTotal | Downloads]:
    """Yield rows that together count every download once."""
    # A total that includes today, because clocks differ, cannot give the count before today.
    usable = (row for row in view.scan(DownloadTotal, *key) if _age(row.through, today) >= 1)
    totals = {row.version: row for row in usable}
    rows: Iterable[Downloads] = view.scan(Downloads, *key)
    while True:
        for row in rows:
            total = totals.pop(row.version, None)
            if total is not None:
                yield total
                last = total.repository, total.package, total.version, total.through
                rows = view.scan(Downloads, *key, after=last)
                break
            yield row
        else:
            return


def of_release(view: View, release: Release, today: date) -> int:
    """Return a release's total download count, excluding today."""
    key = release.repository, release.package, release.version
    return summarize(view, *key, today=today).before_today


def including_today(view: View, release: Release, today: date) -> int:
    """Return a release's total download count, including today."""
    key = release.repository, release.package, release.version
    return sum(row.count for row in _totals_and_later_days(view, key, today))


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
