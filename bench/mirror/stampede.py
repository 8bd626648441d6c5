"""Benchmark a burst of CI builds on a cold cache, beside nginx's cache.

    python -m bench.mirror.stampede [--builds 250] [--projects 20] [--delay-ms 100] [--checkout DIR]
                                    [--no-affinity] [--s3] [--outage] [--rebar3]

All builds start together. Each requests its project's 100 registry files on 32 connections, and
then 100 tarballs of 20 KB on 8, as Hex 2.6 does. With `--rebar3`, it requests 28 of each, one at a
time. Three nodes with default settings run behind the generated HAProxy file.
`--checkout` runs the nodes from another checkout, to compare releases.
`--outage` repeats each project's build a minute later, without the upstream and without one member.

Needs nginx, haproxy and 17,000 open files, and takes about a minute. Exits with 1 if a build fails
on the hub. With the default load and setup, so does a node that HAProxy marks down, a second
upstream request for a file, or a missed target.
"""

from __future__ import annotations

import argparse
import asyncio
import random
import re
import resource
import shutil
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from urllib.parse import urlsplit

import uvloop

from bench.mirror.cold_miss import caching_nginx
from bench.mirror.installs import HANGING_S, HEX_TIMEOUT_S, Deployment, Project
from bench.support import services, tables, upstream_files
from bench.support.nodes import BenchNode
from bench.support.upstream_files import VERSION
from hexhub.formats.crypto import signing_key
from tests.support import generated_upstream
from tests.support.generated_upstream import GeneratedUpstream

STAGES = ("/packages/{}", f"/tarballs/{{}}-{VERSION}.tar")
ATTEMPTS = 3
OK = "200"
RATIO_MAX = 3.5
"""The slowest build, times nginx's. The goal is 3; the rest allows for noise."""
HANDLER_RUNS_MAX = 1.05
COPIED_AFTER_S = 60


@dataclass(frozen=True)
class Build:
    packages: Project
    widths: tuple[int, int]
    """The client's connections for each stage."""


class Connection:
    """One of Hex's connections. aiohttp's client would use more CPU time than the servers."""

    def __init__(self, url: str, key: str = "") -> None:
        self._url = urlsplit(url)
        self._headers = "host: hub\r\nuser-agent: Hex/2.6.0\r\n"
        self._headers += f"authorization: {key}\r\n" if key else ""
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    def close(self) -> None:
        """Disconnect. The next request connects again."""
        if self._streams:
            self._streams[1].close()
        self._streams = None

    async def get(self, path: str) -> str:
        """Return the status, or the failure. Hex retries a closed connection and a Retry-After."""
        try:
            async with asyncio.timeout(HEX_TIMEOUT_S):
                for _ in range(ATTEMPTS):
                    try:
                        head = await self._request(path)
                    except (ConnectionError, EOFError):
                        self.close()
                        continue
                    if not (pause := re.search(rb"retry-after: (\d\d?)\r", head)):
                        return head[9:12].decode()
                    await asyncio.sleep(int(pause[1]))
                return "no attempt left"
        except TimeoutError:
            self.close()
            return "timeout"

    async def _request(self, path: str) -> bytes:
        self._streams = self._streams or await asyncio.open_connection("127.0.0.1", self._url.port)
        reader, writer = self._streams
        writer.write(f"GET {self._url.path}{path} HTTP/1.1\r\n{self._headers}\r\n".encode())
        head = (await reader.readuntil(b"\r\n\r\n")).lower()
        length = re.search(rb"content-length: (\d+)", head)
        await reader.readexactly(int(length[1]) if length else 0)
        if b"connection: close" in head or not length:
            self.close()
        return head


async def build(url: str, key: str, job: Build) -> tuple[str, float]:
    """Return a build's first failure or `OK`, and its seconds."""
    connections = [Connection(url, key) for _ in range(max(job.widths))]
    failures, began = list[str](), time.monotonic()

    async def fetch(connection: Connection, paths: Iterator[str]) -> None:
        for path in paths:
            if not failures and (status := await connection.get(path)) != OK:
                failures.append(status)

    for pattern, width in zip(STAGES, job.widths, strict=True):
        paths = map(pattern.format, job.packages)
        await asyncio.gather(*(fetch(each, paths) for each in connections[:width]))
    for each in connections:
        each.close()
    return failures[0] if failures else OK, time.monotonic() - began


async def check_health(url: str, seconds: list[float]) -> None:
    """Time a node's health check on new connections, as HAProxy sends it, until canceled."""
    while True:
        connection, began = Connection(url), time.monotonic()
        try:
            await connection.get("/health/read")
        finally:
            connection.close()
        seconds.append(time.monotonic() - began)
        await asyncio.sleep(0.5)


@dataclass(frozen=True)
class Result:
    failures: Counter[str]
    seconds: list[float]
    health_s: list[float]
    requests: int
    """The upstream's requests for entries and tarballs."""

    def cells(self, files: int) -> tuple[str, ...]:
        """Return the row of the table."""
        causes = ", ".join(f"{count} × {cause}" for cause, count in self.failures.items())
        return (
            causes or "0",
            f"{median(self.seconds):.1f}",
            f"{max(self.seconds):.1f}",
            f"{self.requests / files:.3f}",
            f"{max(self.health_s):.1f}" if self.health_s else "",
        )


async def burst(
    url: str, key: str, builds: Sequence[Build], nodes: Sequence[str], upstream: GeneratedUpstream
) -> Result:
    """Start all builds together, and check the nodes' health meanwhile."""
    health_s = list[float]()
    checks = [asyncio.create_task(check_health(each, health_s)) for each in nodes]
    results = await asyncio.gather(*(build(url, key, each) for each in builds))
    for each in checks:
        each.cancel()
    await asyncio.gather(*checks, return_exceptions=True)
    requests = Counter[str](upstream.stats()["requests"])
    return Result(
        Counter(status for status, _ in results if status != OK),
        [seconds for _, seconds in results],
        health_s,
        requests["packages"] + requests["tarballs"],
    )


def count_handler_runs(node: BenchNode) -> int:
    """Count the downloads that the response cache has not served."""
    requests = node.metric(r'http_requests_total\{.*route="/repo/(?:packages|tarballs)/')
    return round(requests - node.metric(r'response_cache_requests_total\{result="hit"'))


def survive_outage(hub: Deployment, key: str, projects: Sequence[Build]) -> Counter[str]:
    """Return the failed builds after the loss of the upstream and of a random member."""
    time.sleep(COPIED_AFTER_S)
    hub.upstream.configure(delay_s=HANGING_S)
    random.choice(hub.nodes).process.kill()
    return uvloop.run(burst(f"{hub.url}/repo", key, projects, (), hub.upstream)).failures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--builds", type=int, default=250)
    parser.add_argument("--projects", type=int, default=20)
    parser.add_argument("--delay-ms", type=int, default=100)
    parser.add_argument("--checkout", type=Path)
    for flag in ("--no-affinity", "--s3", "--outage", "--rebar3"):
        parser.add_argument(flag, action="store_true")
    options = parser.parse_args()
    if missing := [each for each in ("nginx", "haproxy") if not shutil.which(each)]:
        sys.exit(f"not installed: {', '.join(missing)}")
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    if files_max < (needed := 68 * options.builds):  # HAProxy has two sockets per connection
        sys.exit(f"the limit of open files is {files_max}; raise it to {needed}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    packages, widths = (28, (1, 1)) if options.rebar3 else (100, (32, 8))
    projects = [
        Build([f"app{app}_dep{number}" for number in range(packages)], widths)
        for app in range(min(options.projects, options.builds))
    ]
    builds = [projects[number % len(projects)] for number in range(options.builds)]
    key, count = signing_key.generate(), len(STAGES) * packages * len(projects)
    files = upstream_files.build(
        [name for each in projects for name in each.packages], (), key if options.checkout else None
    )
    delay_s = options.delay_ms / 1000
    with tempfile.TemporaryDirectory(prefix="hexhub-bench-") as name, ExitStack() as stack:
        folder = Path(name)
        with generated_upstream.serving_files(files, delay_s=delay_s) as upstream:
            direct = uvloop.run(burst(upstream.url, "", builds, (), upstream))
        with (
            generated_upstream.serving_files(files, delay_s=delay_s) as upstream,
            caching_nginx(upstream.url, folder / "nginx", "proxy_cache_lock on;") as proxy,
        ):
            baseline = uvloop.run(burst(proxy.urls[0], "", builds, (), upstream))
        (folder / "upstream.pem").write_bytes(signing_key.public_key_pem(key))
        settings = {"UPSTREAM_PUBLIC_KEY_FILE": str(folder / "upstream.pem")}
        if options.checkout:
            settings |= {"PYTHONPATH": str(options.checkout.absolute()), "PYTHONSAFEPATH": "1"}
        if options.s3:
            settings |= stack.enter_context(services.minio(folder / "minio"))
            settings |= {"STORAGE_TYPE": "s3"}
        upstream = stack.enter_context(generated_upstream.serving_files(files, delay_s=delay_s))
        hub = Deployment(folder / "hub", 3, upstream, files, settings)
        hub.has_affinity = not options.no_affinity
        stack.callback(hub.stop)
        hub.start()
        urls, api_key = [node.url for node in hub.nodes], hub.nodes[0].key()
        cpu_s = -hub.cpu_s()
        result = uvloop.run(burst(f"{hub.url}/repo", api_key, builds, urls, upstream))
        cpu_s += hub.cpu_s()
        runs = sum(map(count_handler_runs, hub.nodes)) / count
        log = (folder / "hub/haproxy/log").read_text()
        down = len(set(re.findall(r"Server \w+/(\w+) is DOWN", log)))
        lost = survive_outage(hub, api_key, projects) if options.outage else Counter[str]()
    head = ("failed builds", "median build, s", "slowest build, s", "upstream requests per file")
    tables.show(
        (
            "server",
            *head,
            "slowest health check, s",
            "nodes marked down",
            "handler runs per file",
            "nodes' CPU, s",
        ),
        [
            ("no mirror", *direct.cells(count), "", "", ""),
            ("nginx `proxy_cache`", *baseline.cells(count), "", "", ""),
            (hub.title, *result.cells(count), down, f"{runs:.2f}", f"{cpu_s:.1f}"),
        ],
    )
    ratio = max(result.seconds) / max(baseline.seconds)
    missed = {
        f"{result.failures.total()} failed builds": bool(result.failures),
        f"{lost.total()} failed builds in the outage": bool(lost),
    }
    if vars(options) | {"outage": False, "checkout": None} == vars(parser.parse_args([])):
        missed |= {
            f"{down} nodes marked down": down > 0,
            f"{result.requests} upstream requests for {count} files": result.requests > count,
            f"{ratio:.1f} times nginx": ratio > RATIO_MAX,
            f"{runs:.2f} handler runs per file": runs > HANDLER_RUNS_MAX,
        }
    if any(missed.values()):
        sys.exit("missed: " + ", ".join(text for text, is_missed in missed.items() if is_missed))


if __name__ == "__main__":
    main()
