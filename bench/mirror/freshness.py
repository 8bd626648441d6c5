"""Benchmark an install whose freshness headers need renewal, beside a revalidating nginx cache.

    python -m bench.mirror.freshness [--nodes 1 3] [--delay-ms 50] [--rounds 7]

Each round installs another cached project through the transparent mirror, for the first time since
a pause. Needs haproxy and nginx, and takes about four minutes. Exits with 1 if the target is missed,
or if a hub returns a header that was not renewed.
"""

from __future__ import annotations

import argparse
import asyncio
import shutil
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from bench.mirror import installs
from bench.mirror.installs import BY_CONNECTIONS, PAUSE_S, Deployment, Project
from bench.support import nginx, tables, upstream_files
from bench.support.nodes import BenchNode
from hexhub.formats.crypto import signing_key
from tests.support import generated_upstream
from tests.support.generated_upstream import GeneratedUpstream

TARGET = 1.2
HEADER_AGE_MAX_S = 120
SETTLE_S = 0.5
"""For the background work of the previous install."""


@dataclass(frozen=True)
class Sample:
    """One install. `renewed` counts its recent headers, and `requests` the upstream's requests."""

    seconds: float
    renewed: int
    requests: int


@dataclass(frozen=True)
class Cache:
    """A hub or nginx, with an upstream of its own."""

    title: str
    url: str
    upstream: GeneratedUpstream
    files: Mapping[str, bytes]

    def install(self, project: Project, connections: int) -> Sample:
        """Measure one install. Exits if it fails."""
        headers: dict[str, str] = {}
        requests, began = self.upstream.count_requests(), time.monotonic()
        install = installs.install(self.url, project, connections, self.files, freshness=headers)
        if not asyncio.run(install):
            sys.exit(f"an install through {self.title} failed")
        seconds, since = time.monotonic() - began, began - HEADER_AGE_MAX_S
        renewed = sum(
            generated_upstream.is_issued_since(headers[path], path, since) for path in headers
        )
        return Sample(seconds, renewed, self.upstream.count_requests() - requests)


def revalidating_nginx(upstream: str, folder: Path) -> AbstractContextManager[BenchNode]:
    """Run an nginx cache that revalidates registry files as often as a hub does."""
    http = (
        f"proxy_cache_path {folder}/cache keys_zone=files:8m inactive=1d use_temp_path=off;"
        f" upstream origin {{ server {upstream.removeprefix('http://')}; keepalive 128; }}"
    )
    server = f"""
      proxy_cache files; proxy_cache_revalidate on;
      proxy_http_version 1.1; proxy_set_header Connection "";
      location /packages/ {{ proxy_pass http://origin; proxy_cache_valid {HEADER_AGE_MAX_S}s; }}
      location /tarballs/ {{ proxy_pass http://origin; proxy_cache_valid 1d; }}"""
    return nginx.serving(folder, server, http)


def compare(
    caches: Sequence[Cache], projects: Sequence[Project], connections: int
) -> tuple[list[tuple[str, ...]], list[str]]:
    """Return a row for each cache, and the problems. The first cache is the baseline."""
    samples: list[list[Sample]] = [[] for _ in caches]
    for project in projects:
        for cache, own in zip(caches, samples, strict=True):
            time.sleep(SETTLE_S)
            own.append(cache.install(project, connections))
    rows: list[tuple[str, ...]] = []
    problems, entries = [], sum(map(len, projects))
    for cache, own in zip(caches, samples, strict=True):
        ratios = [each.seconds / base.seconds for each, base in zip(own, samples[0], strict=True)]
        renewed, label = (
            sum(each.renewed for each in own),
            f"{cache.title}, {connections} connections",
        )
        if cache is caches[0]:
            if sum(each.requests for each in own) != entries:
                problems.append(f"{label}: not one revalidation per registry file")
        elif renewed != entries:
            problems.append(f"{label}: {entries - renewed} headers were not renewed")
        elif median(ratios) > TARGET:
            problems.append(f"{label}: more than {TARGET} times nginx")
        rows.append(
            (
                cache.title,
                str(connections),
                f"{median(each.seconds for each in own):.2f}",
                f"{median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})",
                f"{median(each.requests for each in own):.0f}",
                f"{renewed} of {entries}",
            )
        )
    return rows, problems


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[1, 3])
    parser.add_argument("--delay-ms", type=int, default=50)
    parser.add_argument("--rounds", type=int, choices=range(1, 8), default=7)
    options = parser.parse_args()
    for program in ("nginx",) if options.nodes == [1] else ("nginx", "haproxy"):
        if shutil.which(program) is None:
            sys.exit(f"{program} is not installed")
    groups = {connections: each[: options.rounds] for connections, each in BY_CONNECTIONS.items()}
    projects, key = [each for group in groups.values() for each in group], signing_key.generate()
    files = upstream_files.build([name for each in projects for name in each], (), key)
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hexhub-bench-")))
        (folder / "upstream.pem").write_bytes(signing_key.public_key_pem(key))
        settings = {"UPSTREAM_PUBLIC_KEY_FILE": str(folder / "upstream.pem")}
        delay_s = options.delay_ms / 1000
        origin, *upstreams = (
            stack.enter_context(
                generated_upstream.serving_files(files, delay_s=delay_s, freshness=True)
            )
            for _ in range(1 + len(options.nodes))
        )
        baseline = stack.enter_context(revalidating_nginx(origin.url, folder / "nginx"))
        caches = [Cache("nginx", baseline.url, origin, files)]
        for count, upstream in zip(options.nodes, upstreams, strict=True):
            hub = Deployment(folder / str(count), count, upstream, files, settings)
            stack.callback(hub.stop)
            hub.start()
            caches.append(Cache(hub.title, hub.url, upstream, files))
            for project in projects:
                for node in hub.nodes:
                    Cache(hub.title, node.url, upstream, files).install(project, 32)
        for project in projects:
            caches[0].install(project, 32)
        time.sleep(PAUSE_S)
        results = [compare(caches, group, connections) for connections, group in groups.items()]
    head = ("server", "connections", "seconds", "times nginx (range)", "upstream requests")
    tables.show((*head, "renewed headers"), [row for rows, _ in results for row in rows])
    if problems := [each for _, found in results for each in found]:
        sys.exit("missed: " + "; ".join(problems))


if __name__ == "__main__":
    main()
