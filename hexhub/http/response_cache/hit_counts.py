"""Counts the downloads and mirror hits served from the response cache."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TypeAlias

from hexhub.hub import Hub
from hexhub.metrics.request_stats import RequestStats
from hexhub.schema import Release

CounterKey: TypeAlias = tuple[str, ...]


def download_key(release: Release) -> CounterKey:
    """Return the counter key for downloads of this release."""
    return ("download", release.repository, release.package, release.version)


def mirrored_key(path: str, state: str) -> CounterKey:
    """Return the counter key for a mirrored file that is served in this cache state."""
    return ("mirrored", path, state)


def count(hub: Hub, hits: Mapping[CounterKey, int]) -> None:
    """Add a batch of hits to the hub's counters."""
    for what, times in hits.items():
        match what:
            case ("download", repository, package, version):
                hub.counters.downloads(repository, package, version, hub.now(), times)
            case ("mirrored", path, state):
                hub.upstreams.count_hits(path, state, times)


def create_counter(hub: Hub, tallies: RequestStats) -> Callable[[CounterKey], None]:
    """Return a callback that counts one hit. Downloads are batched until counters are flushed."""
    hub.counters.sources.append(lambda: count(hub, tallies.take_hits()))

    def one(what: CounterKey) -> None:
        if what[0] == "mirrored":
            hub.upstreams.count_hits(what[1], what[2], 1)
        else:
            tallies.hit(what)

    return one
