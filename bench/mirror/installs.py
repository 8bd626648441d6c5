"""Benchmark how long an install waits for the mirror, beside no mirror.

    python -m bench.mirror.installs [--nodes 1 3] [--delay-ms 50] [--checkout DIR]

An install requests 100 registry files, then 100 tarballs of 20 KB, on 8 connections (Hex 2.5) or 32
(Hex 2.6). The upstream is a signed mock that lists 25,000 packages and delays every response. Nodes
have default settings; three nodes run behind the generated HAProxy configuration. `--checkout` runs
the nodes from another checkout, to compare releases. A bare proxy shows the shortest wait that a
node's upstream connections allow.

Needs haproxy, and takes about seven minutes. Exits with 1 if a target is missed.
"""

from __future__ import annotations

import argparse
import asyncio
import shutil
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from aiohttp import ClientError, ClientSession, ClientTimeout, TCPConnector

from bench.mirror import bare_proxy
from bench.support import nodes, tables, upstream_files
from bench.support.nodes import BenchNode
from bench.support.upstream_files import VERSION
from hexhub.formats.crypto import signing_key
from hexhub.mirror.client.settings import UpstreamSettings
from tests.end_to_end.support import balancers
from tests.ports import free_port
from tests.support import generated_upstream
from tests.support.generated_upstream import GeneratedUpstream

Project = Sequence[str]

PROJECTS = [[f"app{project}_dep{number}" for number in range(100)] for project in range(15)]
BY_CONNECTIONS = {8: PROJECTS[:7], 32: PROJECTS[7:14]}
FLAGGED = PROJECTS[14]
WITH_ADVISORY = FLAGGED[::10]
PAUSE_S = 130
"""Longer than any registry file is served without a confirmation."""
SLOW_S, HANGING_S = 1.5, 600.0
HEX_TIMEOUT_S = 15
BURST = 50
IDLE_REQUESTS_MAX = 30
BARE_ROUNDS = 5


async def install(
    url: str,
    project: Project,
    connections: int,
    files: Mapping[str, bytes],
    headers: Mapping[str, str] | None = None,
) -> bool:
    """Fetch a project's dependencies as Hex does. Return whether every response was correct."""
    async with ClientSession(
        connector=TCPConnector(limit=connections),
        timeout=ClientTimeout(sock_read=HEX_TIMEOUT_S),
        auto_decompress=False,
        headers=headers,
    ) as session:

        async def get(path: str) -> bool:
            try:
                async with session.get(url + path) as response:
                    body = await response.read()
            except (ClientError, TimeoutError):
                return False
            resigned = url.endswith("/repo") and path.startswith("/packages/")
            return response.status == 200 and (resigned or body == files[path])

        found = await asyncio.gather(*(get(f"/packages/{name}") for name in project))
        found += await asyncio.gather(*(get(f"/tarballs/{name}-{VERSION}.tar") for name in project))
    return all(found)


class Deployment:
    """One node, or a cluster behind HAProxy, with an upstream of its own."""

    def __init__(
        self,
        folder: Path,
        count: int,
        upstream: GeneratedUpstream,
        files: Mapping[str, bytes],
        settings: Mapping[str, str],
    ) -> None:
        self.title = "one node" if count == 1 else f"{count} nodes behind HAProxy"
        self.upstream = upstream
        self.rows: list[tuple[str, ...]] = []
        self.figures: list[tuple[str, str]] = []
        self.missed: list[str] = []
        self.nodes: list[BenchNode] = []
        self.url = ""
        self.program: Sequence[str] = nodes.SERVE
        self.has_affinity = True
        self._folder = folder
        self._files = files
        self._delay_s = upstream.configure()["delay_s"]
        self._stack = ExitStack()
        shared = {**upstream.settings, **settings}
        self._settings = (
            [shared] if count == 1 else [shared | each for each in cluster_settings(count)]
        )

    def start(self) -> None:
        """Start the nodes on their data directories, and the load balancer."""
        self.nodes = [
            self._stack.enter_context(
                nodes.node(self._folder / f"n{number}", self.program, **settings)
            )
            for number, settings in enumerate(self._settings)
        ]
        for node in self.nodes:
            node.wait_for("/health/ready")
        self.url = self.nodes[0].url
        if len(self.nodes) > 1:
            addresses = (f"--node=127.0.0.1:{node.port}" for node in self.nodes)
            config = self.nodes[0].run("gen-config", "haproxy", *addresses)
            if not self.has_affinity:
                config = "\n".join(each for each in config.splitlines() if "use-server" not in each)
            shutil.rmtree(self._folder / "haproxy", ignore_errors=True)
            running = balancers.running("haproxy", config, self._folder / "haproxy")
            self.url = f"http://127.0.0.1:{self._stack.enter_context(running).port}"

    def stop(self) -> None:
        """Stop the load balancer and the nodes."""
        self._stack.close()

    def cpu_s(self) -> float:
        """The CPU time of all nodes so far."""
        return sum(node.cpu_s() for node in self.nodes)

    def run(self, url: str, projects: Sequence[Project], connections: int = 8) -> tuple[float, int]:
        """Install projects simultaneously. Return the seconds taken and the number of failures."""

        async def run_all() -> tuple[float, int]:
            began = time.monotonic()
            installs = (install(url, each, connections, self._files) for each in projects)
            failures = (await asyncio.gather(*installs)).count(False)
            return time.monotonic() - began, failures

        return asyncio.run(run_all())

    def measure(
        self,
        label: str,
        projects: Sequence[Project],
        connections: int,
        target: float | None,
        delay_s: float | None = None,
    ) -> None:
        """Install without the mirror, then with it while the upstream takes `delay_s`."""
        direct, _ = self.run(self.upstream.url, projects, connections)
        self.upstream.configure(delay_s=delay_s or self._delay_s)
        self.record(label, projects, connections, target, direct)
        self.upstream.configure(delay_s=self._delay_s)

    def record(
        self,
        label: str,
        projects: Sequence[Project],
        connections: int,
        target: float | None,
        direct: float,
    ) -> None:
        """Install through the mirror and add a row. `target` is a multiple of `direct`.

        Targets apply to one node and 8 connections: otherwise this machine's cores are the limit.
        """
        requests = self.upstream.count_requests()
        seconds, failures = self.run(self.url, projects, connections)
        requests = self.upstream.count_requests() - requests
        target = target if connections == 8 and len(self.nodes) == 1 else None
        if failures or (target is not None and seconds > target * direct):
            self.missed.append(f"{self.title}, {connections} connections: {label}")
        self.rows.append(
            (
                label,
                str(connections),
                f"{seconds:.2f}" + (f" ({failures} failed)" if failures else ""),
                f"{direct:.2f}",
                f"{seconds / direct:.2f}",
                str(requests),
            )
        )


def cluster_settings(count: int) -> list[dict[str, str]]:
    """Return each member's settings for a cluster on loopback."""
    ports = [free_port() for _ in range(count)]
    shared = {
        "CLUSTERING_ENABLED": "true",
        "CLUSTER_NODES": ",".join(f"n{at}@127.0.0.1:{port}" for at, port in enumerate(ports)),
        "HEXHUB_HOST": "127.0.0.1",
        "BEHIND_PROXY": "127.0.0.1",
        "SECRET_KEY_BASE": "0123456789abcdef" * 4,
    }
    return [
        shared | {"NODE_NAME": f"n{at}", "CLUSTER_PORT": str(port)} for at, port in enumerate(ports)
    ]


def first_installs(hub: Deployment) -> None:
    """Measure an empty cache, then cache the remaining projects."""
    for connections, projects in BY_CONNECTIONS.items():
        hub.measure("first install", projects[:1], connections, 1.2)
        hub.measure("first install, four projects", projects[1:5], connections, 1.5)
        hub.run(hub.url, projects[5:])
    hub.run(hub.url, [FLAGGED])


def bare_installs(hub: Deployment, folder: Path) -> list[tuple[str, ...]]:
    """Measure four first installs through the bare proxy, with and without a node's limit."""
    upstream, projects, rows = hub.upstream.url, BY_CONNECTIONS[32][1:5], []
    for limit in (0, UpstreamSettings(urls={}).connections):
        with bare_proxy.serving(upstream, folder / f"bare-{limit}", limit) as proxy:
            rounds = [
                (hub.run(proxy.url, projects, 32), hub.run(upstream, projects, 32))
                for _ in range(BARE_ROUNDS)
            ]
        if any(failures for pair in rounds for _, failures in pair):
            sys.exit("an install through the bare proxy failed")
        times = [(proxied, direct, proxied / direct) for (proxied, _), (direct, _) in rounds]
        medians = (f"{median(column):.2f}" for column in zip(*times, strict=True))
        rows.append((str(limit or "unlimited"), *medians))
    return rows


def pause(hubs: Sequence[Deployment]) -> None:
    """Leave the hubs idle, and count their upstream requests."""
    time.sleep(5)  # background writes finish
    before = [(hub.upstream.count_requests(), hub.cpu_s()) for hub in hubs]
    time.sleep(PAUSE_S)
    for hub, (requests, cpu) in zip(hubs, before, strict=True):
        rate = (hub.upstream.count_requests() - requests) * 60 / PAUSE_S
        cached = sum(map(len, PROJECTS))
        hub.figures += [
            (f"upstream requests per idle minute, {cached:,} packages cached", f"{rate:.0f}"),
            ("CPU seconds per idle minute", f"{(hub.cpu_s() - cpu) * 60 / PAUSE_S:.2f}"),
        ]
        if rate > IDLE_REQUESTS_MAX:
            hub.missed.append(f"{hub.title}: idle requests")


def cached_installs(hub: Deployment) -> None:
    """Measure each cached project for the first time since the pause."""
    for connections, projects in BY_CONNECTIONS.items():
        hub.measure("second request", projects[:1], connections, 0.2)
        hub.measure("second request, four projects", projects[1:5], connections, 0.5)
    hub.measure("second request, 10 packages with advisories", [FLAGGED], 8, None)


def degraded_installs(hub: Deployment) -> None:
    """Measure cached projects at the moment when the upstream degrades."""
    for connections, projects in BY_CONNECTIONS.items():
        hub.measure("upstream takes 1.5 s", projects[5:6], connections, 0.2, SLOW_S)
        hub.measure("upstream hangs", projects[6:7], connections, 0.2, HANGING_S)


def outage(hubs: Sequence[Deployment]) -> None:
    """Measure cached projects after the upstream has been hanging for a while."""
    healthy_s = hubs[0].upstream.configure()["delay_s"]
    direct = {
        connections: hubs[0].run(hubs[0].upstream.url, projects[:1], connections)[0]
        for connections, projects in BY_CONNECTIONS.items()
    }
    for hub in hubs:
        hub.upstream.configure(delay_s=HANGING_S)
    time.sleep(PAUSE_S)
    for hub in hubs:
        for connections, projects in BY_CONNECTIONS.items():
            label = f"upstream has hung for {PAUSE_S} s"
            hub.record(label, projects[:1], connections, 0.2, direct[connections])
        hub.upstream.configure(delay_s=healthy_s)


def memory(hub: Deployment) -> None:
    """Report the anonymous memory of the largest node."""
    largest = max(node.memory()[0] for node in hub.nodes)
    hub.figures.append(("memory per node", f"{largest / 1e6:.0f} MB"))


def burst(hub: Deployment) -> None:
    """Restart every node, then start simultaneous installs from the merged repository."""
    hub.stop()
    hub.start()
    seconds, failures = hub.run(f"{hub.url}/repo", PROJECTS[:1] * BURST)
    result = f"{BURST - failures} succeeded, {seconds:.1f} s"
    hub.figures.append((f"{BURST} simultaneous installs after a restart", result))
    if failures:
        hub.missed.append(f"{hub.title}: installs after a restart")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[1, 3])
    parser.add_argument("--delay-ms", type=int, default=50)
    parser.add_argument("--checkout", type=Path)
    options = parser.parse_args()
    if shutil.which("haproxy") is None and options.nodes != [1]:
        sys.exit("haproxy is not installed; install it, or use --nodes 1")
    key = signing_key.generate()
    files = upstream_files.build(
        [name for each in PROJECTS for name in each],
        WITH_ADVISORY,
        key if options.checkout else None,
    )
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hexhub-bench-")))
        public_key = folder / "upstream.pem"
        public_key.write_bytes(signing_key.public_key_pem(key))
        settings = {"UPSTREAM_PUBLIC_KEY_FILE": str(public_key)}
        if options.checkout:
            settings |= {"PYTHONPATH": str(options.checkout.absolute()), "PYTHONSAFEPATH": "1"}
        hubs = []
        for count in options.nodes:
            upstream = stack.enter_context(
                generated_upstream.serving_files(files, delay_s=options.delay_ms / 1000)
            )
            hubs.append(Deployment(folder / str(count), count, upstream, files, settings))
        for hub in hubs:
            stack.callback(hub.stop)
            hub.start()
            first_installs(hub)
        bare = bare_installs(hubs[0], folder)
        pause(hubs)
        for hub in hubs:
            cached_installs(hub)
            degraded_installs(hub)
            memory(hub)
        outage(hubs)
        for hub in hubs:
            burst(hub)
    for hub in hubs:
        head = ("connections", "seconds", "no mirror", "ratio")
        tables.show((hub.title, *head, "upstream requests"), hub.rows)
        tables.show((hub.title, ""), hub.figures)
    tables.show(("bare proxy: upstream connections", "seconds", "no mirror", "ratio"), bare)
    if missed := [each for hub in hubs for each in hub.missed]:
        sys.exit("missed: " + "; ".join(missed))


if __name__ == "__main__":
    main()
