"""Counts each client request once, from the response that it receives.

`count_response` counts a handler's response, and returns the key under which the response cache and
the readers count its repetitions. The hub's own lookups never pass here.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TypeAlias

from aiohttp.web import StreamResponse

from hexhub.domain.catalog import daily_usage
from hexhub.formats.configuration.rate_limits import PUBLISH
from hexhub.http.call import Call
from hexhub.hub import Hub
from hexhub.monitoring.metrics.request_stats import RequestStats
from hexhub.schema import PUBLIC, Release

CounterKey: TypeAlias = tuple[str, ...]

UPLOADS = ("/publish", "/releases")


def download_key(release: Release) -> CounterKey:
    """Return the counter key for downloads of this release."""
    return ("download", release.repository, release.package, release.version)


def mirrored_key(path: str, state: str) -> CounterKey:
    """Return the counter key for a mirrored file that is served in this cache state."""
    return ("mirrored", path, state)


def count_response(call: Call, response: StreamResponse) -> CounterKey:
    """Count a response whose headers were sent. Handlers count the downloads of hosted releases."""
    hub, route = call.hub, call.route
    key = call.cache_terms.counted if call.cache_terms else ()
    if call.refusal in daily_usage.REFUSALS:
        hub.counters.add_to_total(call.refusal, call.now, 1)
    if route.group == PUBLISH and route.pattern.endswith(UPLOADS) and response.status < 300:
        hub.counters.add_to_total(daily_usage.PUBLISHES, call.now, 1)
    if not (state := response.headers.get("X-Cache", "").lower()):
        return key if call.request.method == "GET" else ()
    repository = call.path.get("repository", PUBLIC).removeprefix("hexpm:")
    if (mirror := hub.upstreams.mirror(repository)) is not None:
        mirror.cache.answers[state] += 1
    download: CounterKey = ()
    if call.mirrored_package and response.status in (200, 304):
        package = call.mirrored_package if repository == PUBLIC else ""
        size = (response.content_length or 0) if response.status == 200 else 0
        _count_mirrored_download(hub, state, package, 0 if call.was_read_ahead else size, 1)
        download = package, str(size)
    return key and (*key, *download)


def count(hub: Hub, hits: Mapping[CounterKey, int]) -> None:
    """Add a reader's hits to the hub's counters."""
    for what, times in hits.items():
        if what[0] == "mirrored":
            hub.upstreams.count_hits(what[1], what[2], times)
    _count_downloads(hub, hits)


def create_counter(hub: Hub, tallies: RequestStats) -> Callable[[CounterKey], None]:
    """Return a callback that counts one hit. Downloads are batched until counters are flushed."""
    hub.counters.sources.append(lambda: _count_downloads(hub, tallies.take_hits()))

    def one(what: CounterKey) -> None:
        if what[0] == "mirrored":
            hub.upstreams.count_hits(what[1], what[2], 1)
        if len(what) > 3:  # a tarball
            tallies.hit(what)

    return one


def _count_downloads(hub: Hub, hits: Mapping[CounterKey, int]) -> None:
    for what, times in hits.items():
        match what:
            case ("download", repository, package, version):
                hub.counters.downloads(repository, package, version, hub.now(), times)
            case ("mirrored", _, state, package, size):
                _count_mirrored_download(hub, state, package, int(size), times)


def _count_mirrored_download(hub: Hub, state: str, package: str, size: int, times: int) -> None:
    now = hub.now()
    if state == "miss":
        hub.counters.add_to_total(daily_usage.UPSTREAM, now, times, package)
    else:
        hub.counters.add_to_total(daily_usage.CACHE, now, times, package)
        hub.counters.add_to_total(daily_usage.SAVED_BYTES, now, size * times)
