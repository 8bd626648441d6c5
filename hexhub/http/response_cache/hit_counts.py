"""Counts the downloads and mirror hits served from the response cache."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TypeAlias

from hexhub.hub import Hub
from hexhub.metrics.request_stats import Tallies
from hexhub.schema import Release

What: TypeAlias = tuple[str, ...]


def download(release: Release) -> What:
    """Return the counter key for downloads of this release."""
    return ("download", release.repository, release.package, release.version)


MIRRORED: What = ("mirrored",)
"""The counter key for mirror hits."""


def count(hub: Hub, hits: Mapping[What, int]) -> None:
    """Add a batch of hits to the hub's counters."""
    for what, times in hits.items():
        match what:
            case ("download", repository, package, version):
                hub.counters.downloads(repository, package, version, hub.now(), times)
            case ("mirrored",) if hub.mirror is not None:
                hub.mirror.mirrored.answers["hit"] += times


def counting(hub: Hub, tallies: Tallies) -> Callable[[What], None]:
    """Return a callback that counts one hit. Downloads are batched until counters are flushed."""
    hub.counters.sources.append(lambda: count(hub, tallies.take_hits()))

    def one(what: What) -> None:
        if what is MIRRORED and hub.mirror is not None:
            hub.mirror.mirrored.answers["hit"] += 1
        else:
            tallies.hit(what)

    return one
