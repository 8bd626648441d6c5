"""Durable publishes of 20 KB a second by several publishers at once, and what stands in the way.

    python -m bench.serving.publish [--nodes 1 3] [--publishers 16] [--seconds 6]

Beside each rate: how long one publish takes alone, how many durable writes the disk takes, and the
processor seconds that nodes and publishers used. Publishers are a process of their own.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import msgspec

from bench.support import nodes, tables
from bench.support.nodes import BenchNode
from tests.ports import free_port
from tests.support import packages

SIZE = 20_000


class Said(msgspec.Struct):
    """What the publishers saw: how long each publish took, the whole time, their processor time."""

    took: list[float]
    seconds: float
    cpu: float


@dataclass(frozen=True)
class Figures:
    """One line of the report."""

    nodes: int
    rate: float
    median_ms: float
    p99_ms: float
    alone_ms: float
    node_cpu: float
    """Processor seconds of all nodes in a second."""
    client_cpu: float


def tarball(name: str) -> bytes:
    """A package of about 20 KB that gzip cannot make smaller."""
    return packages.tarball(name, "1.0.0", {"data.txt": os.urandom(SIZE * 3 // 4)})


def _request(port: int, key: str, body: bytes) -> bytes:
    head = (
        f"POST /api/publish HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nUser-Agent: bench\r\n"
        f"Accept: application/json\r\nAuthorization: {key}\r\n"
        f"Content-Type: application/octet-stream\r\nContent-Length: {len(body)}\r\n\r\n"
    )
    return head.encode() + body


async def _publisher(port: int, requests: list[bytes], until: float, took: list[float]) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    while requests and time.perf_counter() < until:
        data, began = requests.pop(), time.perf_counter()
        writer.write(data)
        head = await reader.readuntil(b"\r\n\r\n")
        length = int(head.lower().partition(b"content-length: ")[2].partition(b"\r\n")[0])
        body = await reader.readexactly(length)
        if not head.startswith(b"HTTP/1.1 201"):
            sys.exit(f"publish answered {head.decode()} {body.decode()}")
        took.append(time.perf_counter() - began)
    writer.close()


async def _publish(ports: list[int], key: str, publishers: int, seconds: float, tag: str) -> Said:
    """What a process of publishers does; tarballs are made before the clock runs."""
    count = int(900 * seconds) if publishers > 1 else int(150 * seconds)
    each = count // len(ports)
    requests = [
        [_request(port, key, tarball(f"{tag}_{port}_{number}")) for number in range(each)]
        for port in ports
    ]
    took: list[float] = []
    cpu, began = time.process_time(), time.perf_counter()
    await asyncio.gather(
        *(
            _publisher(ports[at % len(ports)], requests[at % len(ports)], began + seconds, took)
            for at in range(publishers)
        )
    )
    return Said(took, time.perf_counter() - began, time.process_time() - cpu)


def run_publishers(
    ports: list[int], key: str, publishers: int, seconds: float, tag: str
) -> tuple[Said, float]:
    """What another process saw, and when it was there."""
    done = subprocess.run(
        [
            *(sys.executable, "-m", "bench.serving.publish", "--as-publishers", key, tag),
            *("--publishers", str(publishers), "--seconds", str(seconds)),
            *("--ports", *map(str, ports)),
        ],
        check=True,
        capture_output=True,
    )
    return msgspec.json.decode(done.stdout, type=Said), seconds


def measure(members: list[BenchNode], publishers: int, seconds: float) -> Figures:
    """Publish alone, then together."""
    key = members[0].key()
    ports = [member.port for member in members]
    alone, _ = run_publishers(ports[:1], key, 1, 2.0, "alone")
    run_publishers(ports, key, publishers, 1.0, "warm")
    before = sum(member.cpu_s() for member in members)
    result, _ = run_publishers(ports, key, publishers, seconds, "many")
    cpu = sum(member.cpu_s() for member in members) - before
    quantiles = statistics.quantiles(result.took, n=100)
    return Figures(
        nodes=len(members),
        rate=len(result.took) / result.seconds,
        median_ms=statistics.median(result.took) * 1000,
        p99_ms=quantiles[98] * 1000,
        alone_ms=statistics.median(alone.took) * 1000,
        node_cpu=cpu / result.seconds,
        client_cpu=result.cpu / result.seconds,
    )


def start(
    stack: ExitStack, folder: Path, count: int, workers: int, program: Sequence[str] = nodes.SERVE
) -> list[BenchNode]:
    """One node, or members of a cluster, ready."""
    if count == 1:
        member = stack.enter_context(nodes.node(folder / "one", program, WORKERS=str(workers)))
        member.wait_for("/health/ready")
        return [member]
    ports = [free_port() for _ in range(count)]
    listed = ",".join(f"n{at}@127.0.0.1:{port}" for at, port in enumerate(ports))
    members = [
        stack.enter_context(
            nodes.node(
                folder / f"n{at}",
                program,
                WORKERS=str(workers),
                NODE_NAME=f"n{at}",
                CLUSTERING_ENABLED="true",
                CLUSTER_PORT=str(port),
                CLUSTER_NODES=listed,
                HEXHUB_HOST="127.0.0.1",
                SECRET_KEY_BASE="0123456789abcdef" * 4,
            )
        )
        for at, port in enumerate(ports)
    ]
    for member in members:
        member.wait_for("/health/ready")
    return members


def report(found: list[Figures], disk: tuple[float, float]) -> None:
    """A table, and the disk."""
    head = ("nodes", "per second", "median ms", "p99 ms", "single publish ms", "node CPU ms")
    tables.show(
        (*head, "client CPU ms"),
        (
            (
                each.nodes,
                f"{each.rate:.0f}",
                *(f"{ms:.1f}" for ms in (each.median_ms, each.p99_ms, each.alone_ms)),
                f"{each.node_cpu / each.rate * 1000:.1f}",
                f"{each.client_cpu / each.rate * 1000:.1f}",
            )
            for each in found
        ),
    )
    print(
        f"The disk takes {disk[0]:,.0f} durable writes of 4 KiB a second one at a time, "
        f"{disk[1]:,.0f} by sixteen threads."
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[1, 3])
    parser.add_argument("--publishers", type=int, default=16)
    parser.add_argument("--workers", type=int, default=1, help="processes of one node")
    parser.add_argument("--seconds", type=float, default=6.0)
    parser.add_argument("--as-publishers", nargs=2, help=argparse.SUPPRESS)
    parser.add_argument("--ports", type=int, nargs="+", help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.as_publishers:
        key, tag = given.as_publishers
        result = asyncio.run(_publish(given.ports, key, given.publishers, given.seconds, tag))
        sys.stdout.buffer.write(msgspec.json.encode(result))
        return
    found = []
    with tempfile.TemporaryDirectory(prefix="hexhub-bench-") as name:
        folder = Path(name)
        disk = nodes.fsync_rates(folder)
        for count in given.nodes:
            with ExitStack() as stack:
                found.append(
                    measure(
                        start(stack, folder, count, given.workers), given.publishers, given.seconds
                    )
                )
    report(found, disk)


if __name__ == "__main__":
    main()
