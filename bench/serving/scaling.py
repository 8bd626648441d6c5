"""Measure how reads scale with members and with `HEXHUB_WORKERS`, each process on a share of a core.

    python -m bench.serving.scaling [--members 1 3 5 9] [--workers 1 4] [--share 0.1] [--seconds 4]

Clients with API keys repeat the requests of `sample_project` installs, with private packages, through
the generated HAProxy file. The shares keep the machine from being the limit, and nginx is the control
for that method. Needs root, wrk, nginx and haproxy, and takes about eight minutes.
"""

from __future__ import annotations

import argparse
import json
import random
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import mean, median

from bench.mirror.cached_installs import cpu_us
from bench.mirror.installs import Deployment
from bench.mirror.sample_project import Project, upstream_files
from bench.support import cpu_shares, nginx, tables, wrk
from bench.support.nodes import BenchNode
from hexhub.formats.crypto import signing_key
from tests.end_to_end.support import balancers
from tests.support import generated_upstream, packages

PRIVATE = [f"private_{number}" for number in range(20)]
KEYS = 4
CONNECTIONS_PER_PROCESS = 32
"""Those of one Hex 2.6 client. The load grows with the servers, as a company's builds would."""
ROUNDS = 3
SETTLE_S = 6
"""Download counts are written every five seconds."""
NGINX_SHARE = 0.4
"""Of a member's share. Nine nginx workers with equal shares would exceed what HAProxy can relay."""


@dataclass(frozen=True)
class Run:
    """The reads per second, and the share of a core that each watched server used."""

    rate: float
    cores: list[float]
    idle: float = 0
    """The share of a core that all of them use without clients."""
    handler_runs: float = 0
    connections: float = 0
    """Per read: the requests that missed the response cache, and the servers' new connections."""

    @property
    def us_per_read(self) -> float:
        """The CPU time of a read, beyond that of the idle servers."""
        return (sum(self.cores) - self.idle) / self.rate * 1e6


@dataclass(frozen=True)
class Site:
    """A hub with content, and a wrk script that reads it."""

    hub: Deployment
    script: Path
    folder: Path
    seconds: int

    @contextmanager
    def proxy(self, servers: Sequence[BenchNode]) -> Iterator[str]:
        """Yield the URL of the generated HAProxy file for these servers."""
        given = (f"--node=127.0.0.1:{each.port}" for each in servers)
        config = self.hub.nodes[0].run("gen-config", "haproxy", *given)
        with balancers.running("haproxy", config, self.folder / str(time.time_ns())) as running:
            yield f"http://127.0.0.1:{running.port}"

    def load(self, url: str, processes: int, watched: Sequence[BenchNode]) -> Run:
        """Read as fast as the servers respond. Exits if a request fails."""
        options = f"-c{CONNECTIONS_PER_PROCESS * processes}", f"-d{self.seconds}s", "--timeout=15s"
        before, began = [cpu_us([each]) for each in watched], time.monotonic()
        output = subprocess.check_output(
            ["wrk", "-t1", *options, "-s", self.script, url], text=True
        )
        elapsed_us = (time.monotonic() - began) * 1e6
        rate = re.search(r"Requests/sec:\s+([\d.]+)", output)
        if rate is None or re.search("Non-2xx|Socket errors", output):
            sys.exit(f"wrk on {url} failed:\n{output}")
        used = (cpu_us([each]) - start for each, start in zip(watched, before, strict=True))
        return Run(float(rate[1]), [each / elapsed_us for each in used])

    def limited(self, servers: Sequence[BenchNode], share: float, processes: int) -> Run:
        """Return the median round, after one without a limit that fills the caches."""
        with self.proxy(servers) as url:
            self.load(url, processes, servers)
            members = [each for each in servers if each in self.hub.nodes]
            idle = sum(idle_cores(members, self.seconds)) if members else 0
            handled, accepted = sum(map(count_handler_runs, members)), count_accepted()
            with cpu_shares.limited(servers, share):
                runs = [self.load(url, processes, servers) for _ in range(ROUNDS)]
            accepted = count_accepted() - accepted - ROUNDS * CONNECTIONS_PER_PROCESS * processes
            handled = sum(map(count_handler_runs, members)) - handled
        reads = sum(each.rate for each in runs) * self.seconds
        middle = sorted(runs, key=lambda each: each.rate)[ROUNDS // 2]
        return replace(
            middle, idle=idle, handler_runs=handled / reads, connections=accepted / reads
        )


def count_handler_runs(node: BenchNode) -> float:
    """Count the requests that the response cache has not served, including health checks."""
    return node.metric("http_requests_total") - node.metric(
        r'response_cache_requests_total\{result="hit"'
    )


def count_accepted() -> int:
    """Count the TCP connections that this network namespace has accepted."""
    names, values = (
        line.split()
        for line in Path("/proc/net/snmp").read_text().splitlines()
        if line[:4] == "Tcp:"
    )
    return int(values[names.index("PassiveOpens")])


def requests_of(projects: Sequence[Project], keys: Sequence[str]) -> list[wrk.Request]:
    """Each install also sends one API request, which a rate limit counts."""
    private = [f"/repos/acme/packages/{name}" for name in PRIVATE]
    private += [f"/repos/acme/tarballs/{name}-1.0.0.tar" for name in PRIVATE]
    found = [
        wrk.Request(path, {"Authorization": key})
        for key in keys
        for project in projects
        for path in (
            *(f"/repo{each}" for each in project.requested_paths()),
            *private,
            f"/api/repos/acme/packages/{PRIVATE[0]}",
        )
    ]
    return random.Random(1).sample(found, len(found))


def fill(hub: Deployment, projects: Sequence[Project]) -> list[wrk.Request]:
    """Publish the private packages, and let each member store every file."""
    first, noise = hub.nodes[0], random.Random(1)
    keys = [first.key() for _ in range(KEYS)]
    first.run("org", "create", "acme", "--admin", "bench")
    for name in PRIVATE:
        body = packages.tarball(name, "1.0.0", {"priv/data": noise.randbytes(20_000)})
        first.post("/api/repos/acme/publish", body, keys[0])
    for node in hub.nodes:
        for request in requests_of(projects, keys[:1]):
            node.get(request.path, request.headers)
    first.run("cluster", "status", "--wait")
    return requests_of(projects, keys)


def idle_cores(servers: Sequence[BenchNode], seconds: int) -> list[float]:
    """The share of a core that each server uses without clients."""
    time.sleep(SETTLE_S)
    before = [cpu_us([each]) for each in servers]
    time.sleep(seconds)
    return [
        (cpu_us([each]) - start) / seconds / 1e6
        for each, start in zip(servers, before, strict=True)
    ]


def cost_alone(site: Site) -> float:
    """The CPU µs per read of one member that has a whole core, while the others get no reads."""
    member = site.hub.nodes[-1:]
    with site.proxy(member) as url:
        return median(site.load(url, 1, member).us_per_read for _ in range(ROUNDS))


def shared_cost(site: Site) -> tuple[object, ...]:
    """Send reads only to the other members, and measure the leader and one follower."""
    members = site.hub.nodes
    name = json.loads(members[0].get("/api/cluster/status"))["leader"]
    leader, follower, *others = sorted(
        members, key=lambda each: each.environment["NODE_NAME"] != name
    )
    with site.proxy(others) as url:
        busy = [site.load(url, len(others), [leader, follower]) for _ in range(ROUNDS)]
    idle, rate = idle_cores([leader, follower], site.seconds), mean(each.rate for each in busy)
    used = [mean(each.cores[at] for each in busy) for at in range(2)]
    shares = (f"{each:.1%}" for pair in zip(idle, used, strict=True) for each in pair)
    return f"{rate:,.0f}", *shares, f"{(used[0] - idle[0]) / rate * 1e6:.2f}"


def control(site: Site, requests: Sequence[wrk.Request], count: int, share: float) -> Run:
    """Serve the same bytes as files, from `count` nginx servers that check no credentials."""
    root = site.folder / "files"
    for request in {each.path: each for each in requests}.values():
        (file := root / request.path.lstrip("/")).parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(site.hub.nodes[0].get(request.path, request.headers))
    server = f"root {root}; location /health/ {{ return 200; }}"
    with ExitStack() as stack:
        servers = [
            stack.enter_context(nginx.serving(site.folder / f"nginx{at}", server))
            for at in range(count)
        ]
        return site.limited(servers, share * NGINX_SHARE, count)


def show(title: str, runs: Mapping[int, Run], controls: Mapping[int, Run] | None = None) -> None:
    """Print the throughput, as a share of the smallest size's times the size."""

    def linear(found: Mapping[int, Run], count: int) -> str:
        return f"{found[count].rate / count / (found[min(found)].rate / min(found)):.0%}"

    head = [title, "reads per second", "of linear", "idle, % of a core each", "CPU µs per read"]
    head += ["handler runs per 1,000 reads", "new connections per 1,000 reads"]
    rows = [
        [
            count,
            f"{run.rate:,.0f}",
            linear(runs, count),
            f"{100 * run.idle / count:.1f}",
            f"{run.us_per_read:.0f}",
            f"{1000 * run.handler_runs:.1f}",
            f"{1000 * run.connections:.1f}",
        ]
        + ([f"{controls[count].rate:,.0f}", linear(controls, count)] if controls else [])
        for count, run in runs.items()
    ]
    tables.show(head + (["nginx: reads per second", "nginx: of linear"] if controls else []), rows)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--members", type=int, nargs="*", default=[1, 3, 5, 9])
    parser.add_argument("--workers", type=int, nargs="*", default=[1, 4])
    parser.add_argument("--share", type=float, default=0.1)
    parser.add_argument("--seconds", type=int, default=4)
    options = parser.parse_args()
    nginx.needed()
    key = signing_key.generate()
    projects = [Project(f"app{number}", "mix", key, locked=True) for number in range(2)]
    files = upstream_files(projects, key, others=0)

    @contextmanager
    def deployed(count: int, **settings: str) -> Iterator[tuple[Site, list[wrk.Request]]]:
        with ExitStack() as stack:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hexhub-bench-")))
            (folder / "upstream.pem").write_bytes(signing_key.public_key_pem(key))
            settings |= {
                "UPSTREAM_PUBLIC_KEY_FILE": str(folder / "upstream.pem"),
                "BEHIND_PROXY": "127.0.0.1",
                "HEXHUB_ANONYMOUS_READ": "false",
                "HEXHUB_UPSTREAM_READ_AHEAD": "0",  # a new hub would still be reading ahead
                "HEXHUB_RATE_LIMITS": "ip=1000000 user=1000000",
            }
            upstream = stack.enter_context(generated_upstream.serving_files(files))
            hub = Deployment(folder, count, upstream, files, settings)
            hub.program = ("bench.support.undisturbed", "serve")
            stack.callback(hub.stop)
            hub.start()
            hub.nodes[0].run("rules", "advisory", "high")
            requests = fill(hub, projects)
            script = wrk.script(folder / "installs.lua", requests)
            yield Site(hub, script, folder, options.seconds), requests

    members, controls, workers = {}, {}, {}
    costs: list[tuple[object, ...]] = []
    for count in options.members:
        with deployed(count) as (site, requests):
            members[count] = site.limited(site.hub.nodes, options.share, count)
            controls[count] = control(site, requests, count, options.share)
            alone = f"{cost_alone(site):.0f}"
            costs.append((count, alone, *(shared_cost(site) if count >= 3 else [""] * 6)))
            print(count, members[count], controls[count], costs[-1:], file=sys.stderr)
    for count in options.workers:
        with deployed(1, WORKERS=str(count)) as (site, _):
            workers[count] = site.limited(site.hub.nodes, options.share, count)
    show("members", members, controls)
    head = ("leader, idle", "leader", "follower, idle", "follower", "leader's µs per read")
    tables.show(("members", "µs per read on one", "reads per second elsewhere", *head), costs)
    show("processes of one node", workers)


if __name__ == "__main__":
    main()
