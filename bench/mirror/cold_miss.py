"""Benchmark the CPU time of an uncached mirrored file, beside nginx and a bare aiohttp proxy.

    python -m bench.mirror.cold_miss [--rounds 5] [--nodes 1 3] [--against DIR]

A round is four simultaneous first installs on 32 connections each, as in `bench.mirror.installs`. The
servers take turns within a round. A cluster's connections are spread over its nodes, so that no
load balancer competes for the processors. CPU time includes the writes and replication that follow
the last response, less the idle rate. `--against` adds the nodes of another checkout.

Needs nginx and Linux, and takes about four minutes. Exits with 1 after a regression.
"""

from __future__ import annotations

import argparse
import asyncio
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

import uvloop
from aiohttp import ClientSession

from bench.mirror import bare_proxy, installs
from bench.mirror.installs import Project
from bench.support import nginx, nodes, tables, upstream_files
from bench.support.upstream_files import VERSION
from hexhub.mirror.registry.list_poller import POLL_EVERY_S
from hexhub.runtime import burst
from tests.support import generated_upstream

CONNECTIONS = 32
TARGETS = {1: 3.3, 3: 6.0}
"""Guards against regressions: CPU time by number of nodes, as a multiple of the bare proxy's."""
DEFERRED_S = burst.LASTS_S + 1
"""Copies begin only after a burst, so a server can seem to have finished before that."""
IDLE_S = 30
SETTLED_S = 0.02
"""A server that exceeds its idle rate by less than this in a second has finished its writes."""
BARE = "bare aiohttp proxy"


@dataclass
class Server:
    """A proxy or a cluster, and its measurements by round."""

    urls: Sequence[str]
    pids: Sequence[int]
    target: float | None = None
    idle_rate: float = 0.0
    seconds: list[float] = field(default_factory=list)
    cpu_ms: list[float] = field(default_factory=list)

    def cpu_s(self) -> float:
        """The CPU time of all threads so far. /proc counts only whole ticks."""
        total = 0.0
        for pid in self.pids:
            with suppress(OSError):
                total += time.clock_gettime((~pid << 3) | 2)  # as `clock_getcpuclockid` returns
        return total

    def measure(self, projects: Sequence[Project], files: Mapping[str, bytes]) -> None:
        """Install the projects simultaneously, and record the time and the CPU time per file."""
        before, began = self.cpu_s(), time.monotonic()
        self.seconds.append(uvloop.run(self.install(projects, files)))
        time.sleep(DEFERRED_S if self.pids else 0)
        while self.pids:
            recent = self.cpu_s()
            time.sleep(1)
            if self.cpu_s() - recent - self.idle_rate < SETTLED_S or time.monotonic() > began + 30:
                break
        used = self.cpu_s() - before - self.idle_rate * (time.monotonic() - began)
        self.cpu_ms.append(1000 * used / (2 * sum(map(len, projects))))

    async def install(self, projects: Sequence[Project], files: Mapping[str, bytes]) -> float:
        """Return the seconds until the last response. Raises ValueError for a wrong one."""

        async def fetch(session: ClientSession, url: str, paths: Iterator[str]) -> None:
            for path in paths:
                async with session.get(url + path) as response:
                    if await response.read() != files[path]:
                        raise ValueError(f"{url}{path}: status {response.status}, or wrong bytes")

        async def install_one(project: Project) -> None:
            urls = [self.urls[each % len(self.urls)] for each in range(CONNECTIONS)]
            async with ClientSession(auto_decompress=False) as session:
                for pattern in ("/packages/{}", f"/tarballs/{{}}-{VERSION}.tar"):
                    paths = map(pattern.format, project)
                    await asyncio.gather(*(fetch(session, url, paths) for url in urls))

        began = time.monotonic()
        await asyncio.gather(*map(install_one, projects))
        return time.monotonic() - began


@contextmanager
def caching_nginx(upstream: str, folder: Path, options: str = "") -> Iterator[Server]:
    """Run nginx with `proxy_cache`, which verifies nothing. `options` are further directives."""
    http = (
        f"proxy_cache_path {folder}/cache keys_zone=files:8m use_temp_path=off;"
        f" upstream origin {{ server {upstream.removeprefix('http://')}; keepalive 128; }}"
    )
    directives = (
        "location / { proxy_pass http://origin; proxy_cache files; proxy_cache_valid 1d;"
        f' proxy_http_version 1.1; proxy_set_header Connection ""; {options} }}'
    )
    with nginx.serving(folder, directives, http) as server:
        while len(server.processes()) < 2:  # the master listens before it starts its worker
            time.sleep(0.01)
        yield Server([server.url], server.processes())


@contextmanager
def hub(folder: Path, count: int, settings: Mapping[str, str]) -> Iterator[Server]:
    """Run one node or a cluster, with the upstream's lists already cached."""
    with ExitStack() as stack:
        started = [
            stack.enter_context(nodes.node(folder / f"n{number}", **settings, **own))
            for number, own in enumerate(installs.cluster_settings(count) if count > 1 else [{}])
        ]
        for path in ("/health/ready", "/names", "/versions"):
            for node in started:
                node.wait_for(path)
        yield Server([e.url for e in started], [pid for e in started for pid in e.processes()])


def measure_idle(servers: Sequence[Server]) -> None:
    """Record the CPU seconds per second of each idle server."""
    time.sleep(POLL_EVERY_S + 5)  # the next poll compares the new packages with the lists, once
    before = [each.cpu_s() for each in servers]
    time.sleep(IDLE_S)
    for server, cpu in zip(servers, before, strict=True):
        server.idle_rate = (server.cpu_s() - cpu) / IDLE_S


def report(servers: Mapping[str, Server], direct: Server) -> list[str]:
    """Print the medians, and return the servers that missed their target."""
    rows, missed = [], []
    for label, each in servers.items():
        ratios = [a / b for a, b in zip(each.cpu_ms, servers[BARE].cpu_ms, strict=True)]
        wait = median(a / b for a, b in zip(each.seconds, direct.seconds, strict=True))
        ratio = f"{median(ratios):.1f} ({min(ratios):.1f} to {max(ratios):.1f})"
        cpu = f"{median(each.cpu_ms):.2f}"
        rows.append((label, cpu, ratio, f"{wait:.1f}"))
        if each.target and median(ratios) > each.target:
            missed.append(label)
    head = ("CPU ms per file", "times the bare proxy (range)", "wait, times no mirror")
    tables.show(("server", *head), rows)
    return missed


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--nodes", type=int, nargs="+", default=[1, 3])
    parser.add_argument("--against", type=Path)
    options = parser.parse_args()
    if shutil.which("nginx") is None:
        sys.exit("nginx is not installed")
    warm_up, *rounds = (
        [[f"r{turn}_app{app}_dep{number}" for number in range(100)] for app in range(4)]
        for turn in range(options.rounds + 1)
    )
    names = [name for projects in (warm_up, *rounds) for project in projects for name in project]
    files = upstream_files.build(names, ())
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hexhub-bench-")))
        upstream = stack.enter_context(generated_upstream.serving_files(files, delay_s=0.05))
        url = upstream.url
        direct = Server([url], [])
        bare = stack.enter_context(bare_proxy.serving(url, folder / "bare"))
        servers = {
            "nginx `proxy_cache`": stack.enter_context(caching_nginx(url, folder / "nginx")),
            BARE: Server([bare.url], [bare.pid]),
        }
        settings = upstream.settings
        for count in options.nodes:
            label = "one node" if count == 1 else f"{count} nodes"
            servers[label] = stack.enter_context(hub(folder / label, count, settings))
            servers[label].target = TARGETS.get(count)
            if options.against:
                label = f"{label}, {options.against.name}"
                other = {"PYTHONPATH": str(options.against.absolute()), "PYTHONSAFEPATH": "1"}
                servers[label] = stack.enter_context(hub(folder / label, count, settings | other))
        for server in servers.values():
            uvloop.run(server.install(warm_up, files))
        measure_idle(list(servers.values()))
        for projects in rounds:
            for server in (direct, *servers.values()):
                server.measure(projects, files)
    if missed := report(servers, direct):
        sys.exit("missed: " + "; ".join(missed))


if __name__ == "__main__":
    main()
