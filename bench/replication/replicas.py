"""Benchmark read replicas beside three voters on one machine. Needs nginx and wrk.

    python -m bench.replication.replicas [PART ...] [--delay-ms 100] [--rounds 10] [--seconds 3]

    publish   publish latency on the voters with no replica, a delayed one and a frozen one
    visible   time from the start of a publish until the delayed replica lists the release
    reads     CPU time of cached reads on the delayed replica, a voter and nginx
    leader    the leader's CPU time by number of replicas, idle and under writes

The delay applies in each direction, so a round trip takes twice as long.
"""

from __future__ import annotations

import argparse
import itertools
import json
import random
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from bench.serving import publish
from bench.support import nginx, nodes, tables, wrk
from bench.support.nodes import BenchNode
from tests.ports import free_port

PARTS = ("publish", "visible", "reads", "leader")
POLL_S = 0.005
WRITES_PER_S = 20

Pairs = list[tuple[float, float]]
"""Publish latencies on the control cluster and on the cluster under test."""


class Cluster:
    """Three voters and their replicas. The nodes stop when `stack` closes."""

    def __init__(
        self, stack: ExitStack, folder: Path, program: Sequence[str] = nodes.SERVE
    ) -> None:
        self._stack = stack
        self._program = program
        self._folder = folder
        self._numbers = itertools.count()
        self.replicas: list[BenchNode] = []
        self.voters = publish.start(stack, folder, 3, 1, program)
        self.key = self.voters[0].key()
        self.leader = next(each for each in self.voters if status(each)["role"] == "leader")
        for _ in range(20):  # starts the worker processes that inspect packages
            self.publish()

    def publish(self, node: BenchNode | None = None) -> tuple[str, float]:
        """Publish a new package, by default on the leader. Return its name and the latency."""
        name = f"package{next(self._numbers)}"
        body = publish.tarball(name)
        return name, timed((node or self.leader).publish, self.key, body)

    def add_replica(self, delay: float = 0.0) -> BenchNode:
        """Start a replica without waiting for it."""
        name, port = f"r{len(self.replicas)}", str(free_port())
        if delay:
            peers = [voter.environment["CLUSTER_PORT"] for voter in self.voters]
            proxy = [
                sys.executable,
                "-m",
                "bench.support.delayed_link",
                "proxy",
                str(delay),
                port,
                *peers,
            ]
            self._stack.enter_context(nodes.ended(subprocess.Popen(proxy)))
        shared = (
            "CLUSTERING_ENABLED",
            "CLUSTER_NODES",
            "HEXHUB_HOST",
            "SECRET_KEY_BASE",
            "WORKERS",
        )
        settings = {each: self.leader.environment[each] for each in shared}
        settings |= {"NODE_NAME": name, "CLUSTER_PORT": port, "CLUSTER_ROLE": "replica"}
        program = ("bench.support.delayed_link", "serve") if delay else self._program
        node = self._stack.enter_context(nodes.node(self._folder / name, program, **settings))
        self.replicas.append(node)
        return node

    def settle(self) -> None:
        """Wait until every replica has caught up. Exit if a role is not the intended one."""
        name, _ = self.publish()
        for replica in self.replicas:
            poll(replica, f"/packages/{name}", 0.1)
            if status(replica)["role"] != "replica":
                sys.exit(f"{replica.url} did not join as a replica")
        if status(self.leader)["role"] != "leader":
            sys.exit("the leader changed, so the figures are invalid; use an idle machine")


def poll(node: BenchNode, path: str, interval: float = POLL_S) -> bytes:
    """Request a path until it returns 200, and return the body."""
    deadline = time.monotonic() + nodes.START_S
    while time.monotonic() < deadline and node.process.poll() is None:
        try:
            return node.get(path)
        except OSError:
            time.sleep(interval)
    sys.exit(f"{node.url}{path} did not return 200; set BENCH_SHOW=1 to see the logs")


def status(node: BenchNode) -> Any:
    """Return a node's cluster status once it accepts writes."""
    return json.loads(poll(node, "/api/cluster/status", 0.1))


def timed(call: Callable[..., object], *arguments: object) -> float:
    """Return the seconds that a call takes."""
    began = time.perf_counter()
    call(*arguments)
    return time.perf_counter() - began


def percentiles(seconds: list[float]) -> list[str]:
    """Format the median, p99 and maximum in milliseconds."""
    cuts = statistics.quantiles(seconds, n=100, method="inclusive")
    return [f"{each * 1000:.1f}" for each in (cuts[49], cuts[98], max(seconds))]


@contextmanager
def frozen(node: BenchNode) -> Iterator[None]:
    """Suspend a node, leaving its connections open."""
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


def paired_publishes(control: Cluster, subject: Cluster, seconds: float) -> Pairs:
    """Alternate publishes between two clusters, so that machine noise affects both alike."""
    pairs: Pairs = []
    end = time.monotonic() + seconds
    while time.monotonic() < end or len(pairs) < 2:
        order = (control, subject) if len(pairs) % 2 else (subject, control)
        took = {cluster: cluster.publish()[1] for cluster in order}
        pairs.append((took[control], took[subject]))
    return pairs


def show_publishes(found: dict[str, Pairs]) -> None:
    """Print the latencies. The change without a replica is the measurement's noise floor."""
    rows = []
    for name, pairs in found.items():
        control, subject = map(list, zip(*pairs, strict=True))
        change = statistics.median(subject) / statistics.median(control) - 1
        baseline = percentiles(control)
        rows.append((name, len(pairs), *percentiles(subject), *baseline, f"{change:+.1%}"))
    head = ("replica", "publishes", "median ms", "p99 ms", "max ms")
    tables.show(
        (*head, "control median ms", "control p99 ms", "control max ms", "median change"), rows
    )


def link_latencies(cluster: Cluster, delay: float, samples: int) -> dict[str, list[float]]:
    """Time the operations that cross the link. Exit if one is faster than the delay permits."""
    (replica,) = cluster.replicas
    visible, fetched, forwarded = [], [], []
    pauses = random.Random(0)
    for number in range(samples):
        time.sleep(pauses.uniform(0, 0.1))  # avoids a fixed phase relative to the heartbeats
        name, took = cluster.publish(cluster.voters[number % 3])
        visible.append(took + timed(poll, replica, f"/packages/{name}"))
        if number < 10:
            fetched.append(timed(replica.get, f"/tarballs/{name}-1.0.0.tar"))
            forwarded.append(cluster.publish(replica)[1])
    if min(visible) < delay or min(fetched + forwarded) < 2 * delay:
        sys.exit("traffic bypassed the delayed link, so the figures are invalid")
    return {
        "publish on a voter, until the replica lists it": visible,
        "first download of a 20 KB tarball from the replica": fetched,
        "publish through the replica": forwarded,
    }


def measure_reads(cluster: Cluster, folder: Path, rounds: int) -> None:
    """Print the CPU time of cached reads, from rounds that alternate between the servers."""
    leader, (replica,) = cluster.leader, cluster.replicas
    voter = next(each for each in cluster.voters if each is not leader)
    leader.run("org", "create", "acme", "--admin", "bench")
    leader.post("/api/repos/acme/publish", publish.tarball("private"), cluster.key)
    cluster.settle()
    auth = {"Authorization": cluster.key}
    requests = {
        "public registry entry": wrk.Request("/packages/package0", {}),
        "private registry entry": wrk.Request("/repos/acme/packages/private", auth),
        "private 20 KB tarball": wrk.Request("/repos/acme/tarballs/private-1.0.0.tar", auth),
    }
    rows = []
    with nginx.serving(folder, f"root {folder}/files;") as peer:
        for name, request in requests.items():
            file = folder / "files" / request.path.lstrip("/")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(voter.get(request.path, request.headers))
            if replica.get(request.path, request.headers) != file.read_bytes():
                sys.exit(f"{request.path} differs between the replica and a voter")
            script = wrk.script(folder / "load.lua", [request])
            costs = [
                [wrk.replay(server, script, 1) for server in (replica, voter, peer)]
                for _ in range(rounds)
            ]
            medians = [f"{statistics.median(each) * 1e6:.1f}" for each in zip(*costs, strict=True)]
            ratio = statistics.median(each[0] / each[1] for each in costs)
            rows.append((name, *medians, f"{ratio:.2f}"))
    tables.show(("cached read", "replica µs", "voter µs", "nginx µs", "replica / voter"), rows)


def leader_load(cluster: Cluster, seconds: float, rate: int) -> tuple[float, float]:
    """Return the leader's share of one core, and the publish rate that was achieved."""
    cpu, began = cluster.leader.cpu_s(), time.monotonic()
    count = 0
    while time.monotonic() - began < seconds:
        if rate:
            cluster.publish()
            count += 1
        time.sleep(max(0, began + (count / rate if rate else seconds) - time.monotonic()))
    elapsed = time.monotonic() - began
    return (cluster.leader.cpu_s() - cpu) / elapsed, count / elapsed


def measure_leader(cluster: Cluster, counts: list[int], seconds: float) -> None:
    """Print the leader's CPU use as replicas without a delay are added."""
    counts = sorted({0, *counts})
    idle, costs, rows = [], [], []
    for count in counts:
        while len(cluster.replicas) < count:
            # One at a time: many simultaneous starts would starve the voters of CPU.
            poll(cluster.add_replica(), "/health/live", 0.1)
        cluster.settle()
        idle.append(leader_load(cluster, seconds, 0)[0])
        share, rate = leader_load(cluster, seconds, WRITES_PER_S)
        # Per publish, because a saturated machine does not reach the intended rate.
        costs.append((share - idle[-1]) / rate * 1000)
        cluster.settle()
        rows.append(
            (str(count), f"{idle[-1]:.1%}", f"{share:.1%}", f"{rate:.0f}", f"{costs[-1]:.2f}")
        )
    slopes = [statistics.linear_regression(counts, each).slope for each in (idle, costs)]
    rows.append(("per replica (linear fit)", f"{slopes[0]:.2%}", "", "", f"{slopes[1]:.2f}"))
    head = ("replicas", "idle leader CPU", "leader CPU under writes", "publishes/s")
    tables.show((*head, "CPU ms per publish"), rows)


def measure_delayed(control: Cluster, folder: Path, given: argparse.Namespace) -> None:
    """Run the parts that need a cluster with one delayed replica."""
    delay = given.delay_ms / 1000
    with ExitStack() as stack:
        subject = Cluster(stack, folder / "subject")
        pairs: dict[str, Pairs] = {"none": [], "delayed": [], "frozen": []}
        if "publish" in given.parts:
            pairs["none"] = paired_publishes(control, subject, given.seconds * given.rounds)
        replica = subject.add_replica(delay)
        subject.settle()
        # Runs for every part, because it also verifies the delay.
        link = link_latencies(subject, delay, given.samples if "visible" in given.parts else 2)
        if "visible" in given.parts:
            rows = [(name, len(took), *percentiles(took)) for name, took in link.items()]
            head = f"{given.delay_ms} ms delay each way"
            tables.show((head, "samples", "median ms", "p99 ms", "max ms"), rows)
        if "publish" in given.parts:
            for _ in range(given.rounds):
                pairs["delayed"] += paired_publishes(control, subject, given.seconds)
                with frozen(replica):
                    pairs["frozen"] += paired_publishes(control, subject, given.seconds)
                subject.settle()
            control.settle()
            show_publishes(pairs)
        if "reads" in given.parts:
            measure_reads(subject, folder / "nginx", given.rounds)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("parts", nargs="*", metavar="PART", default=PARTS)
    parser.add_argument("--delay-ms", type=int, default=100)
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--seconds", type=float, default=3, help="length of a publish round")
    parser.add_argument("--samples", type=int, default=150, help="publishes for `visible`")
    parser.add_argument("--replicas", type=int, nargs="+", default=[4, 8, 16])
    given = parser.parse_args()
    if not set(given.parts) <= set(PARTS):
        parser.error(f"the parts are {', '.join(PARTS)}")
    if given.samples < 2 or min(given.rounds, given.seconds, *given.replicas) <= 0:
        parser.error("--samples must be at least 2; --rounds, --seconds and --replicas, positive")
    if "reads" in given.parts:
        nginx.needed()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the nodes are stopped
    with tempfile.TemporaryDirectory(prefix="hexhub-bench-") as name, ExitStack() as stack:
        control = Cluster(stack, Path(name, "control"))
        if set(given.parts) != {"leader"}:
            measure_delayed(control, Path(name), given)
        if "leader" in given.parts:
            measure_leader(control, given.replicas, 2 * given.seconds)


if __name__ == "__main__":
    main()
