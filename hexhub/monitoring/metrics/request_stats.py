"""Per-process counters of requests, request durations and downloads."""

from __future__ import annotations

from bisect import bisect_left

import msgspec

from hexhub.formats.repository.download_events import (
    IP_LENGTH_MAX,
    DownloadedRelease,
    Downloader,
    DownloadEvent,
)

BOUNDS = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0)
"""Upper bounds of the duration buckets in seconds; the last bucket has none."""
TIMES = len(BOUNDS) + 2
DOWNLOADS_MAX = 50_000


class Sums(msgspec.Struct):
    """Counter values, as sent between processes.

    `requests` maps (route, method, status) to bucket counts followed by the total seconds.
    `hits` counts downloads by resource.
    """

    requests: dict[tuple[str, str, int], list[float]] = {}
    hits: dict[tuple[str, ...], int] = {}


class RequestStats:
    """The request and download counters of one process."""

    def __init__(self) -> None:
        self.sums = Sums({}, {})
        self._downloads: dict[tuple[Downloader, DownloadedRelease], str] = {}
        self._dropped_downloads = 0

    def times(self, route: str, method: str, status: int) -> list[float]:
        """The histogram of one kind of request. Cached responses hold on to the list."""
        kind = (route, method, status)
        times = self.sums.requests.get(kind)
        if times is None:
            times = self.sums.requests[kind] = [0.0] * TIMES
        return times

    def add(self, route: str, method: str, status: int, seconds: float) -> None:
        """Add a request's duration to the histogram for its route, method and status."""
        times = self.times(route, method, status)
        times[0 if seconds <= BOUNDS[0] else bisect_left(BOUNDS, seconds)] += 1
        times[-1] += seconds

    def hit(self, what: tuple[str, ...]) -> None:
        """Count a download."""
        hits = self.sums.hits
        hits[what] = hits.get(what, 0) + 1

    def add_download(self, downloader: Downloader, release: DownloadedRelease, ip: str) -> None:
        """Note a cache hit for the download history."""
        if len(self._downloads) < DOWNLOADS_MAX:
            self._downloads[downloader, release] = ip
        elif (downloader, release) not in self._downloads:
            self._dropped_downloads += 1

    def take_downloads(self) -> tuple[list[DownloadEvent], int]:
        """Return and reset the noted downloads, and the number that exceeded the limit."""
        events = [(*pair, ip[:IP_LENGTH_MAX]) for pair, ip in self._downloads.items()]
        dropped = self._dropped_downloads
        self._downloads, self._dropped_downloads = {}, 0
        return events, dropped

    def take_hits(self) -> dict[tuple[str, ...], int]:
        """Return and reset the download counts."""
        hits, self.sums.hits = self.sums.hits, {}
        return hits

    def take(self) -> Sums | None:
        """Return and reset all counters; None if they are all zero."""
        sums = Sums({}, self.take_hits())
        for kind, times in self.sums.requests.items():
            if any(times):
                sums.requests[kind] = times.copy()
                times[:] = [0.0] * TIMES
        return sums if sums.requests or sums.hits else None

    def merge(self, other: Sums) -> None:
        """Add the sums of another process; `hits` are left to the caller."""
        for kind, more in other.requests.items():
            times = self.sums.requests.setdefault(kind, [0.0] * TIMES)
            for at, value in enumerate(more):
                times[at] += value
