"""Benchmark the mirror: cold cache, warm cache, concurrent misses and a large registry.

    python -m bench.mirror [--rounds 5] [--seconds 3] [--only registry|cold|misses|warm] [--alone]

Requires `nginx` and `wrk` (both in Debian). A proxy delays each request to the upstream node by
50 ms. Eight client connections fetch the registry files and tarballs of 60 packages.
Rounds alternate so that machine noise affects all sides, and results are medians.
`--alone` (root only) uses real-time priority during each cold round, which takes about a second.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from aiohttp import ClientSession, TCPConnector
from aiohttp.web import BaseRequest, Response, Server, ServerRunner, StreamResponse, TCPSite
from cryptography.hazmat.primitives.asymmetric import rsa

from bench import nginx, nodes, tables, wrk
from bench.http import incompressible
from bench.nodes import BenchNode
from hexhub.formats.repository import registry as wire, registry_chunks
from hexhub.mirror.signatures import verification
from hexhub.mirror.signatures.trust import Trust
from hexhub.repositories import signing
from tests.support import packages

PACKAGES, CONNECTIONS, LATENCY_S = 60, 8, 0.05
MISSES = 1000
REGISTRY_PACKAGES, REGISTRY_RELEASES = 20_000, 250_000


def fill(upstream: BenchNode) -> None:
    """Publish the benchmark packages to the upstream."""
    key = upstream.key()
    for number in range(PACKAGES):
        size = random.Random(number).choice((2_000, 20_000, 90_000))
        files = {"lib/a.ex": incompressible(size)}
        upstream.publish(key, packages.tarball(f"pack{number}", "1.0.0", files))
    files = {"lib/a.ex": incompressible(2_000_000)}
    upstream.publish(key, packages.tarball("large", "1.0.0", files))


async def _serve_slowly(target: str, port: int) -> None:
    """Run a proxy that delays each request and counts tarball requests."""
    tarballs = 0
    async with ClientSession(auto_decompress=False, connector=TCPConnector(limit=0)) as session:

        async def handle(request: BaseRequest) -> StreamResponse:
            nonlocal tarballs
            if request.path == "/count":
                return Response(text=str(tarballs))
            tarballs += "/tarballs/large" in request.path
            await asyncio.sleep(LATENCY_S)
            async with session.get(target + request.raw_path) as response:
                body = await response.read()
                etag = response.headers.get("ETag", "")
                return Response(status=response.status, body=body, headers={"ETag": etag})

        runner = ServerRunner(Server(handle))
        await runner.setup()
        await TCPSite(runner, "127.0.0.1", port).start()
        await asyncio.Event().wait()


async def _get_all(url: str) -> float:
    """Fetch all packages over a few connections, as a client would. Return the seconds taken."""
    names = asyncio.Queue[int]()
    for number in range(PACKAGES):
        names.put_nowait(number)

    async def client(session: ClientSession) -> None:
        while not names.empty():
            number = names.get_nowait()
            for path in (f"packages/pack{number}", f"tarballs/pack{number}-1.0.0.tar"):
                async with session.get(f"{url}/{path}") as response:
                    assert response.status == 200, (path, response.status)
                    await response.read()

    began = time.perf_counter()
    connector = TCPConnector(limit=CONNECTIONS)
    async with ClientSession(connector=connector, auto_decompress=False) as session:
        await asyncio.gather(*(client(session) for _ in range(CONNECTIONS)))
    return time.perf_counter() - began


async def _misses(url: str) -> None:
    connector = TCPConnector(limit=0)
    async with ClientSession(connector=connector, auto_decompress=False) as session:

        async def one() -> None:
            async with session.get(f"{url}/tarballs/large-1.0.0.tar") as response:
                assert response.status == 200
                async for _ in response.content.iter_chunked(1 << 16):
                    pass

        await asyncio.gather(*(one() for _ in range(MISSES)))


def peak_mb(pid: int) -> float:
    """Return a process's peak memory use in MB."""
    for line in Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith("VmHWM"):
            return int(line.split()[1]) / 1000
    return 0.0


@contextmanager
def alone(*pids: int) -> Iterator[None]:
    """Give `pids` and this process real-time priority for a block. Does nothing without `pids`."""
    threads = [
        int(each.name)
        for pid in (*pids, os.getpid())
        for each in Path(f"/proc/{pid}/task").iterdir()
    ]
    try:
        if pids:
            for thread in threads:
                os.sched_setscheduler(thread, os.SCHED_RR, os.sched_param(1))
        yield
    finally:
        for thread in threads if pids else ():
            with suppress(ProcessLookupError):
                os.sched_setscheduler(thread, os.SCHED_OTHER, os.sched_param(0))


def cold(
    folder: Path, slow: str, mirroring: dict[str, str], rounds: int, pids: tuple[int, ...]
) -> str:
    """Compare direct fetches with an empty mirror. `pids` enables real-time priority."""
    found: list[tuple[float, float]] = []
    for number in range(rounds):
        with nodes.node(folder / f"cold{number}", **mirroring) as member:
            member.wait_for("/packages/large")  # the process has been running; its cache is empty
            sides = []
            for side in (slow, member.url):
                with alone(*(*pids, member.process.pid) if pids else ()):
                    sides.append(asyncio.run(_get_all(side)))
            found.append((sides[0], sides[1]))
    ratio = statistics.median(mirror / direct for direct, mirror in found)
    direct, mirror = (statistics.median(each) for each in zip(*found, strict=True))
    return f"{mirror:.2f} s; {direct:.2f} s directly from the upstream, ratio {ratio:.2f}"


CACHED = {
    "registry resource": "/packages/pack0",
    "small tarball": "/tarballs/pack0-1.0.0.tar",
    "tarball of 2 MB": "/tarballs/large-1.0.0.tar",
}


def warm(
    folder: Path, slow: str, mirroring: dict[str, str], rounds: int, seconds: int
) -> Iterator[tuple[str, str]]:
    """Compare a fully cached mirror with nginx serving the same files."""
    cache = f"proxy_cache_path {folder}/cache keys_zone=hex:10m;"
    kept = "proxy_cache hex; proxy_cache_valid 200 1h; proxy_ignore_headers Cache-Control;"
    with (
        nodes.node(folder / "node", **mirroring) as member,
        nginx.serving(folder, f"location / {{ proxy_pass {slow}; {kept} }}", cache) as peer,
    ):
        for name, path in CACHED.items():
            sides = (member, peer)
            for side in sides:
                side.wait_for(path)
            runs = [
                [wrk.run(side.url + path, 32, seconds)[0] for side in sides] for _ in range(rounds)
            ]
            ours, theirs = (statistics.median(each) for each in zip(*runs, strict=True))
            ratio = statistics.median(one / other for one, other in runs)
            yield (
                f"cached {name}",
                f"{ours:,.0f} a second; nginx `proxy_cache` {theirs:,.0f}, ratio {ratio:.2f}",
            )


def stampede(folder: Path, slow: BenchNode, mirroring: dict[str, str]) -> str:
    """Measure concurrent cache misses for one tarball."""
    before = int(slow.get("/count"))
    with nodes.node(folder / "stampede", **mirroring) as member:
        member.wait_for("/packages/large")
        at_rest = peak_mb(member.process.pid)
        began = time.perf_counter()
        asyncio.run(_misses(member.url))
        seconds = time.perf_counter() - began
        grown = peak_mb(member.process.pid) - at_rest
    asked = int(slow.get("/count")) - before
    return f"{asked} to the upstream, {seconds:.1f} s, {grown:.0f} MB of memory"


def registry() -> tuple[str, str]:
    """Measure the CPU time to verify a large `versions`, and to merge and sign it."""
    random_ = random.Random(1)
    key = rsa.generate_private_key(65537, 2048)
    counts = [1] * REGISTRY_PACKAGES
    weights = [1 / (rank + 3) for rank in range(REGISTRY_PACKAGES)]
    random_.shuffle(weights)
    for index in random_.choices(
        range(REGISTRY_PACKAGES), weights, k=REGISTRY_RELEASES - REGISTRY_PACKAGES
    ):
        counts[index] += 1
    payload = wire.encode_versions(
        "hexpm",
        (
            wire.VersionsEntry(
                f"package_{index:05}",
                tuple(f"{n // 40}.{n // 5 % 8}.{n % 5}" for n in range(count)),
            )
            for index, count in enumerate(counts)
        ),
    )
    body = wire.seal(payload, key)
    old = registry_chunks.split(payload)[1]

    def take() -> None:
        new = registry_chunks.split(Trust(key.public_key()).admit(body, over_tls=False)[0])[1]
        verification.refuse_list_rollback(old, new, dated=False)

    def build() -> None:
        merged = dict(old)
        payload = wire.join((merged[name] for name in sorted(merged)), "hexpm")
        signing.sign(payload, key)

    return (
        f"`versions` of {REGISTRY_RELEASES:,} releases, {len(payload) / 1e6:.1f} MB",
        f"{_cpu_ms(take):.0f} ms to take in, {_cpu_ms(build):.0f} ms to merge with packages of yours",
    )


def _cpu_ms(work: Callable[[], None]) -> float:
    found = []
    for _ in range(5):
        began = time.process_time()
        work()
        found.append(time.process_time() - began)
    return statistics.median(found) * 1000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=3)
    parser.add_argument("--only", choices=("registry", "cold", "misses", "warm"))
    parser.add_argument("--alone", action="store_true")
    parser.add_argument("--slowly", nargs=2, metavar=("URL", "PORT"), help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.slowly:
        asyncio.run(_serve_slowly(options.slowly[0], int(options.slowly[1])))
        return
    rows = [registry()] if options.only in (None, "registry") else []
    if options.only != "registry":
        nginx.needed()
        rows += beside_upstream(options)
    tables.show(("with an upstream 50 ms away", ""), rows)


def beside_upstream(options: argparse.Namespace) -> Iterator[tuple[str, str]]:
    """Run the benchmarks that require an upstream node."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hexhub-bench-")))
        folder.chmod(0o755)
        upstream = stack.enter_context(nodes.node(folder / "upstream", RATE_LIMITS="false"))
        upstream.wait_for("/health/ready")
        fill(upstream)
        port = nodes.free_port()
        command = [sys.executable, "-m", "bench.mirror", "--slowly", upstream.url, str(port)]
        slow = BenchNode.of(port, {}, stack.enter_context(nodes.ended(subprocess.Popen(command))))
        slow.wait_for("/count")
        key = folder / "upstream.pem"
        key.write_bytes(upstream.get("/public_key"))
        mirroring = {
            "RATE_LIMITS": "false",
            "UPSTREAM_ENABLED": "true",
            "UPSTREAM_REPO_URL": slow.url,
            "UPSTREAM_PUBLIC_KEY_FILE": str(key),
        }
        if options.only in (None, "cold"):
            pids = (upstream.process.pid, slow.process.pid) if options.alone else ()
            found = cold(folder, slow.url, mirroring, options.rounds, pids)
            yield f"{PACKAGES} packages that are not cached, {CONNECTIONS} connections", found
        if options.only in (None, "misses"):
            what = f"{MISSES:,} requests at once for a tarball of 2 MB that is not cached"
            yield what, stampede(folder, slow, mirroring)
        if options.only in (None, "warm"):
            yield from warm(folder / "warm", slow.url, mirroring, options.rounds, options.seconds)


if __name__ == "__main__":
    main()
