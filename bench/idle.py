"""Measure the effect of idle keep-alive connections on memory and tail latency.

    python -m bench.idle [--connections 10000] [--seconds 4]

The open file limit is raised to its maximum and printed. Each client process uses its own
loopback address to avoid running out of ports.
"""

from __future__ import annotations

import argparse
import resource
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from bench import nginx, nodes, tables, wrk
from bench.nodes import BenchNode
from tests.support import packages

MEGABYTE = 1 << 20
SPARE = 200
"""Descriptors that a process needs for other things."""
REQUEST = b"GET /packages/small HTTP/1.1\r\nHost: bench\r\nUser-Agent: bench\r\nAccept: */*\r\n\r\n"


def raise_limit() -> int:
    """Raise the open file limit to its maximum. Child processes inherit it."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return hard


def hold(port: int, count: int) -> None:
    """Open connections, send one request on each, report readiness and wait for stdin to close."""
    held = []
    for number in range(count):
        sock = socket.socket()
        sock.bind((f"127.0.{1 + number // 20_000}.1", 0))
        sock.connect(("127.0.0.1", port))
        sock.sendall(REQUEST)
        if not sock.recv(65536).startswith(b"HTTP/1.1 200"):
            sys.exit("an idle connection was refused")
        held.append(sock)
    print(len(held), flush=True)
    sys.stdin.read()


def measure(member: BenchNode, connections: int, seconds: int) -> None:
    """Measure requests and memory before, during and after holding idle connections."""
    url = f"{member.url}/packages/small"
    wrk.run(url, 32, 1)
    before = wrk.run(url, 32, seconds), member.memory()[0]
    began = time.perf_counter()
    with subprocess.Popen(
        [sys.executable, "-m", "bench.idle", "--hold", str(member.port), str(connections)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as holder:
        assert holder.stdout is not None
        opened = holder.stdout.readline().decode().strip() or "no"
        took = time.perf_counter() - began
        idle = member.memory()[0]
        during = wrk.run(url, 32, seconds), member.memory()[0]
        assert holder.stdin is not None
        holder.stdin.close()
        holder.wait(timeout=60)
    after = wrk.run(url, 32, seconds), member.memory()[0]
    tables.show(
        ("32 active connections", "a second", "p99 ms", "memory MB"),
        (
            (what, f"{rate:,.0f}", f"{p99:.2f}", f"{memory / MEGABYTE:.0f}")
            for what, ((rate, p99), memory) in (
                ("alone", before),
                (f"beside {opened} idle ones", during),
                ("alone again", after),
            )
        ),
    )
    print(
        f"The idle connections take {(idle - before[1]) / MEGABYTE:.0f} MB, "
        f"and were opened in {took:.1f} s."
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--connections", type=int, default=10_000)
    parser.add_argument("--seconds", type=int, default=4)
    parser.add_argument("--workers", type=int, default=1)
    parser.add_argument("--hold", type=int, nargs=2, help=argparse.SUPPRESS)
    given = parser.parse_args()
    limit = raise_limit()
    if given.hold:
        hold(*given.hold)
        return
    connections = min(given.connections, limit - SPARE)
    nginx.needed()
    with (
        tempfile.TemporaryDirectory(prefix="hexhub-bench-") as name,
        nodes.node(Path(name) / "data", WORKERS=str(given.workers)) as member,
    ):
        member.wait_for("/health/ready")
        member.publish(member.key(), packages.tarball("small", "1.0.0", {"a": b"x" * 1500}))
        measure(member, connections, given.seconds)


if __name__ == "__main__":
    main()
