"""Benchmark how fast a voter copies missing 20 KB objects, beside `rsync --fsync`. Needs rsync.

    python -m bench.replication.backfill [--objects 10000] [--rounds 5] [--dir DIR]

Each round deletes the objects of one of three voters and starts it again. rsync then copies the same
files on the same disk. DIR must be on a disk, because a sync costs nothing on tmpfs.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from bench.serving import publish
from bench.support import nodes, tables
from bench.support.nodes import BenchNode

PUBLISHERS = 16
POLL_S = 0.02
TIMEOUT_S = 600.0


class Round(NamedTuple):
    """The seconds that each copy took, and the latencies of requests during the backfill."""

    backfill: float
    rsync: float
    latencies: list[float]


def objects_of(node: BenchNode) -> Path:
    """Return a node's STORAGE_PATH."""
    return Path(node.environment["DATA_DIR"], "storage")


def count_objects(folder: Path) -> int:
    """Count the complete objects in a storage directory."""
    return sum(len(name) == 64 for each in folder.glob("??") for name in os.listdir(each))


def wait_for_objects(node: BenchNode, count: int) -> tuple[float, list[float]]:
    """Return the monotonic time when a node had all objects, and the latency of each poll."""
    latencies = []
    while (began := time.monotonic()) < node.started + TIMEOUT_S:
        behind = json.loads(node.get("/api/cluster/status"))["pending_objects"]
        ended = time.monotonic()
        latencies.append(ended - began)
        if not behind and count_objects(objects_of(node)) == count:
            return ended, latencies
        time.sleep(POLL_S)
    sys.exit(f"{node.url} did not copy {count} objects; set BENCH_SHOW=1 to see the logs")


def wait_for_cluster_port(node: BenchNode) -> float:
    """Return the monotonic time when a starting node first listened for its peers."""
    while time.monotonic() < node.started + nodes.START_S:
        with socket.socket() as probe:
            if not probe.connect_ex(("127.0.0.1", int(node.environment["CLUSTER_PORT"]))):
                return time.monotonic()
        time.sleep(0.005)
    sys.exit(f"{node.url} did not start; set BENCH_SHOW=1 to see the logs")


def time_backfill(stopped: BenchNode, count: int) -> tuple[float, list[float]]:
    """Start a voter without its objects. The time includes rejoining and scanning the tables."""
    for folder in objects_of(stopped).glob("??"):
        shutil.rmtree(folder)
    os.sync()
    settings = {name: value for name, value in stopped.environment.items() if name != "PORT"}
    with nodes.node(Path(settings["DATA_DIR"]), **settings) as node:
        began = wait_for_cluster_port(node)
        node.wait_for("/api/cluster/status")
        ended, latencies = wait_for_objects(node, count)
    return ended - began, latencies


def time_rsync(source: Path, target: Path, count: int) -> float:
    """Copy a storage directory with one fsync per file."""
    os.sync()
    began = time.monotonic()
    subprocess.run(["rsync", "--archive", "--fsync", f"{source}/", str(target)], check=True)
    seconds = time.monotonic() - began
    if count_objects(target) != count:
        sys.exit("rsync did not copy every object")
    shutil.rmtree(target)
    return seconds


def measure(folder: Path, count: int, rounds: int) -> list[Round]:
    """Publish `count` packages on three voters, then time both copies in each round."""
    with ExitStack() as stack:
        voters = publish.start(stack, folder, 3, 1)
        source, key = voters[0], voters[0].key()
        with ThreadPoolExecutor(PUBLISHERS) as pool:
            list(pool.map(lambda n: source.publish(key, publish.tarball(f"p{n}")), range(count)))
        for voter in voters:
            wait_for_objects(voter, count)
        voters[2].process.terminate()
        voters[2].process.wait()
        found = []
        for _ in range(rounds):
            backfill, latencies = time_backfill(voters[2], count)
            rsync = time_rsync(objects_of(source), folder / "rsync", count)
            print(f"backfill {backfill:.2f} s, rsync {rsync:.2f} s", file=sys.stderr)
            found.append(Round(backfill, rsync, latencies))
        return found


def report(found: list[Round], count: int) -> None:
    """Print the medians over the rounds, and the range of the ratio."""
    ratios = [each.rsync / each.backfill for each in found]
    latencies = [latency * 1000 for each in found for latency in each.latencies]
    head = ("objects", "backfill per second", "rsync per second", "ratio", "range")
    row = (
        f"{count:,}",
        f"{count / statistics.median(each.backfill for each in found):,.0f}",
        f"{count / statistics.median(each.rsync for each in found):,.0f}",
        f"{statistics.median(ratios):.2f}",
        f"{min(ratios):.2f} to {max(ratios):.2f}",
        f"{statistics.median(latencies):.1f}",
        f"{max(latencies):.0f}",
    )
    tables.show((*head, "request median ms", "request max ms"), [row])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--objects", type=int, default=10_000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--dir", type=Path, default=Path("/var/tmp"))
    given = parser.parse_args()
    if shutil.which("rsync") is None:
        sys.exit("install rsync 3.2.4 or later")
    kind = subprocess.check_output(["stat", "-f", "-c", "%T", str(given.dir)], text=True).strip()
    if kind in ("tmpfs", "ramfs"):
        sys.exit(f"{given.dir} is in memory; set --dir to a directory on a disk")
    with tempfile.TemporaryDirectory(prefix="hexhub-bench-", dir=given.dir) as name:
        report(measure(Path(name), given.objects, given.rounds), given.objects)


if __name__ == "__main__":
    main()
