"""Counts cached responses: downloads, and hits of the mirror."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TypeAlias

from hexhub.hub import Hub
from hexhub.metrics.request_stats import Tallies
from hexhub.schema import Release

What: TypeAlias = tuple[str, ...]


def download(release: Release) -> What:
    """A download of this tarball."""
    return ("download", release.repository, release.package, release.version)


MIRRORED: What = ("mirrored",)
"""A response from a cached file of the upstream."""


def count(hub: Hub, hits: Mapping[What, int]) -> None:
    """Add so many of each."""
    for what, times in hits.items():
        match what:
            case ("download", repository, package, version):
                hub.counters.downloads(repository, package, version, hub.now(), times)
            case ("mirrored",) if hub.mirror is not None:
                hub.mirror.mirrored.answers["hit"] += times


def counting(hub: Hub, tallies: Tallies) -> Callable[[What], None]:
    """Counts one of each: downloads are summed until counters are flushed."""
    hub.counters.sources.append(lambda: count(hub, tallies.take_hits()))

    def one(what: What) -> None:
        if what is MIRRORED and hub.mirror is not None:
            hub.mirror.mirrored.answers["hit"] += 1
        else:
            tallies.hit(what)

    return one
