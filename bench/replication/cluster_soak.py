"""Soak test of three voters and a read replica: memory and open files of each node over time.

    python -m bench.replication.cluster_soak [--minutes 45] [--default-limits]

Every second, one node receives a release with its documentation, and each node serves a mix of
reads. A backup runs every minute. After 300 releases, publishing overwrites them in turn, so the
number of releases stays constant and growth is not explained by it. The exit code is 1 if a
request fails.

The nodes run with the lowered limits of `bench.support.small_caches`. At the default limits, this load takes
many hours to fill the caches.
"""

from __future__ import annotations

import argparse
import os
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from bench.replication.replicas import Cluster, status
from bench.support import nodes, tables
from bench.support.nodes import BenchNode
from tests.support import packages

ORGANIZATION = "acme"
PACKAGES, RELEASES = 30, 300
ROWS = 15
TREND_ROWS = 7
"""The last 21 minutes of a 45-minute run."""
MEGABYTE = 1 << 20
READS = (
    ("/repos/{org}/packages/{name}", "*/*"),
    ("/repos/{org}/tarballs/{name}-{version}.tar", "*/*"),
    ("/repos/{org}/versions", "*/*"),
    ("/api/repos/{org}/packages/{name}", "application/json"),
    ("/api/repos/{org}/packages?search={name}", "application/json"),
    ("/repos/{org}/docs/{name}/{version}/index.html", "text/html"),
    ("/git/{org}/{name}.git/info/refs?service=git-upload-pack", "*/*"),
    ("/packages/package0", "text/html"),
    ("/metrics", "*/*"),
)
"""The path and Accept header of each request."""
READS_PER_NODE = 4


def release(number: int) -> tuple[str, str]:
    return f"soak{number % PACKAGES}", f"1.{number % RELEASES}.0"


def publish(node: BenchNode, key: str, number: int) -> None:
    name, version = release(number)
    api = f"/api/repos/{ORGANIZATION}"
    tarball = packages.tarball(name, version, {"data": os.urandom(5000)})
    node.post(f"{api}/publish?replace=true", tarball, key)
    page = f"<html><title>{name}</title><body>Build {number} of {name}</body></html>".encode()
    docs = packages.docs_archive({"index.html": page})
    node.post(f"{api}/packages/{name}/releases/{version}/docs", docs, key)


def requests(
    members: Sequence[BenchNode], key: str, number: int, rng: random.Random
) -> list[Callable[[], object]]:
    """The requests of one second. Reads skip the releases that are being replaced."""
    calls: list[Callable[[], object]] = [
        partial(publish, members[number % len(members)], key, number)
    ]
    for node in members if number > 10 else ():
        for path, accept in rng.sample(READS, READS_PER_NODE):
            name, version = release(rng.randrange(max(0, number - RELEASES + 10), number - 10))
            target = path.format(org=ORGANIZATION, name=name, version=version)
            calls.append(partial(node.get, target, {"Authorization": key, "Accept": accept}))
    return calls


def soak(members: Sequence[BenchNode], key: str, seconds: float) -> int:
    """Send the load, print the tables, and return the number of failed requests."""
    rng, began = random.Random(1), time.monotonic()
    number = sent = failed = 0
    rows, minutes, medians = [], [], []
    for row in range(1, ROWS + 1):
        samples = [megabytes(members)]
        while (now := time.monotonic()) < began + seconds * row / ROWS:
            for call in requests(members, key, number, rng):
                sent += 1
                try:
                    call()
                except OSError as error:
                    failed += 1
                    print(f"{getattr(error, 'url', 'request')}: {error}", file=sys.stderr)
            number += 1
            samples.append(megabytes(members))
            time.sleep(max(0.0, now + 1 - time.monotonic()))
        # A single sample may include a short-lived child process, such as the table check.
        medians.append([statistics.median(each) for each in zip(*samples, strict=True)])
        minutes.append(seconds * row / ROWS / 60)
        usage = [
            f"{memory:.1f} / {each.descriptors()}"
            for memory, each in zip(medians[-1], members, strict=True)
        ]
        rows.append((f"{minutes[-1]:.0f}", f"{number:,}", f"{sent:,}", str(failed), *usage))
        print(*rows[-1], sep="\t", file=sys.stderr)
    print("Median anonymous memory in MB, with child processes / open files of each node.\n")
    names = [each.environment["NODE_NAME"] for each in members]
    tables.show(("minute", "releases", "requests", "failed", *names), rows)
    slopes = [
        f"{statistics.linear_regression(minutes[-TREND_ROWS:], each).slope * 60:+.1f}"
        for each in zip(*medians[-TREND_ROWS:], strict=True)
    ]
    tables.show(
        (f"slope after minute {minutes[-TREND_ROWS - 1]:.0f}", *names),
        [("MB per hour", *slopes), ("role", *(status(each)["role"] for each in members))],
    )
    return failed


def megabytes(members: Sequence[BenchNode]) -> list[float]:
    return [each.memory()[0] / MEGABYTE for each in members]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=45.0)
    parser.add_argument("--default-limits", action="store_true", help="do not shrink the caches")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="hexhub-bench-") as name, ExitStack() as stack:
        os.environ.update(
            HEXHUB_BACKUP_DIR=f"{name}/backups", HEXHUB_BACKUP_EVERY="1m", RATE_LIMITS="false"
        )
        program = nodes.SERVE if given.default_limits else ("bench.support.small_caches", "serve")
        cluster = Cluster(stack, Path(name), program)
        cluster.add_replica()
        cluster.settle()
        cluster.leader.run("org", "create", ORGANIZATION, "--admin", "bench")
        failed = soak([*cluster.voters, *cluster.replicas], cluster.key, given.minutes * 60)
    if failed:
        sys.exit(f"{failed} requests failed")


if __name__ == "__main__":
    main()
