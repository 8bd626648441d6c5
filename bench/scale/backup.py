"""The cost of incremental backups at the size of hex.pm.

    python -m bench.scale.backup [--packages 20000] [--releases 250000]

The registry is that of `bench.support.load`, with a distinct tarball and docs checksum per release. These
objects do not exist: the bucket, an in-memory S3 server in another process, only lists them. New
releases have real objects. CPU time and memory (RssAnon) are those of the node's process.
"""

from __future__ import annotations

import argparse
import asyncio
import gc
import hashlib
import multiprocessing
import random
import re
import socket
import tempfile
import time
import zlib
from bisect import bisect_left, insort
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Iterator
from contextlib import asynccontextmanager, nullcontext
from dataclasses import replace
from datetime import timedelta
from itertools import islice
from pathlib import Path
from unittest.mock import patch

import msgspec
from aiohttp import ClientSession, web

from bench.support import load, tables
from cluster import Record
from cluster.export import write_snapshot
from hexhub import config
from hexhub.backup.incremental.bucket_backend import connect
from hexhub.backup.incremental.manifest import split_checksums
from hexhub.backup.schedules.bucket import BucketSchedule
from hexhub.domain.core import audit
from hexhub.hub import Hub
from hexhub.node import app
from hexhub.runtime.task_runner import TaskRunner
from hexhub.schema import PUBLIC, Downloads, Package, Release
from hexhub.timings import Timings
from tests.support.clock import ManualClock

PUBLISHES, DOWNLOADED, BULK_PUBLISHES = 5, 200, 500
RUNS_PER_DAY = 288


def checksum(number: int) -> bytes:
    return hashlib.sha256(str(number).encode()).digest()


def serve_bucket(listener: socket.socket, objects: int) -> None:
    """Serve the S3 requests that backups use. `/counts` returns and resets the request counts."""
    names = (checksum(number).hex() for number in range(objects))
    bodies = {f"blobs/{name[:3]}/{name}": b"" for name in names}
    keys, counts = sorted(bodies), Counter[str]()

    def listing(request: web.Request) -> str:
        prefix, limit = request.query["prefix"], int(request.query["max-keys"])
        start = bisect_left(keys, request.query.get("continuation-token", prefix))
        page = [key for key in keys[start : start + limit + 1] if key.startswith(prefix)]
        items = "".join(
            f"<Contents><Key>{key}</Key><LastModified>2026-01-01T00:00:00.000Z</LastModified>"
            "<ETag>0</ETag><Size>1</Size><StorageClass>STANDARD</StorageClass></Contents>"
            for key in page[:limit]
        )
        if page[limit:]:
            items += "<IsTruncated>true</IsTruncated>"
            items += f"<NextContinuationToken>{page[limit]}</NextContinuationToken>"
        return f"<ListBucketResult>{items}</ListBucketResult>"

    async def handle(request: web.Request) -> web.Response:
        if request.path == "/counts":
            response = web.json_response(counts)
            counts.clear()
            return response
        key = request.path.removeprefix("/backups").lstrip("/")
        counts[request.method if key else "LIST"] += 1
        if not key:
            return web.Response(text=listing(request))
        if request.method == "PUT":
            if key not in bodies:
                insort(keys, key)
            bodies[key] = await request.read()
            counts["bytes"] += len(bodies[key])
            return web.Response()
        if request.method == "DELETE":
            del bodies[key], keys[bisect_left(keys, key)]
            return web.Response(status=204)
        return web.Response(body=bodies[key]) if key in bodies else web.Response(status=404)

    server = web.Application(client_max_size=64 << 20)
    server.router.add_route("*", "/{path:.*}", handle)
    web.run_app(server, sock=listener, print=None, access_log=None)


def with_distinct_objects(rows: Iterator[Record]) -> Iterator[Record]:
    number = 0
    for row in rows:
        if isinstance(row, Release):
            yield msgspec.structs.replace(
                row, outer_checksum=checksum(number), docs_checksum=checksum(number + 1)
            )
            number += 2
        else:
            yield row


async def add_activity(hub: Hub, names: list[str], publishes: int, seed: int) -> None:
    """Add releases with two 20 KB objects and an audit record each, and count downloads."""
    random_, today = random.Random(seed), hub.now().date().isoformat()
    rows: list[Record] = []
    for name in random_.sample(names, publishes):
        tarball, docs = (hub.files.spool.small(random_.randbytes(20_000)) for _ in range(2))
        await asyncio.gather(hub.storage.put(tarball), hub.storage.put(docs))
        with hub.store.view() as view:
            package, release = (
                view.get(Package, PUBLIC, name),
                next(view.scan(Release, PUBLIC, name)),
            )
        assert package is not None
        objects = {"outer_checksum": tarball.checksum, "docs_checksum": docs.checksum}
        rows += [package, msgspec.structs.replace(release, version=f"99.0.{seed}", **objects)]
        details = {"package": name}
        await hub.store.transact(
            audit.record, audit.OPERATOR, "release.publish", details, hub.now()
        )
    for name in names[:DOWNLOADED]:
        rows.append(Downloads(repository=PUBLIC, package=name, version="1.0.0", day=today, count=1))
    await load.put_all(hub.store, rows)


def memory_mb() -> int:
    return int(re.findall(r"RssAnon:\s+(\d+)", Path("/proc/self/status").read_text())[0]) >> 10


async def measure(work: Awaitable[object], endpoint: str, baseline_mb: int) -> list[str]:
    running = asyncio.ensure_future(work)
    began, peak, busiest = time.process_time(), 0, 0.0
    while not running.done():
        before = time.thread_time()
        await asyncio.wait([running], timeout=0.02)
        busiest, peak = max(busiest, time.thread_time() - before), max(peak, memory_mb())
    running.result()
    cpu_s = time.process_time() - began
    async with ClientSession() as session, session.get(f"{endpoint}/counts") as response:
        counts = await response.json()
    uploaded = counts.pop("bytes", 0)
    return [
        f"{cpu_s:.2f} s",
        ", ".join(f"{count:,} {method}" for method, count in sorted(counts.items())),
        f"{uploaded / 1e6:.2f} MB",
        f"{peak - baseline_mb} MB",
        f"{busiest * 1000:.0f} ms",
    ]


@asynccontextmanager
async def open_hub(folder: Path, settings: dict[str, str]) -> AsyncIterator[Hub]:
    """Open a hub without background tasks, whose CPU time would be counted."""
    with patch.object(TaskRunner, "running", return_value=nullcontext()):
        async with app.open_hub(config.load(settings, checkout=folder)) as hub:
            yield hub


async def rebuild_tables(schedule: BucketSchedule, folder: Path) -> None:
    began = time.process_time()
    async with connect(schedule.bucket) as bucket:
        backup = await bucket.read_manifest((await bucket.entries())[-1].name)
        joined = b"".join([(await bucket.read_page(page)).chunks for page in backup.pages])
        chunks = [await bucket.read_table_blob(each) for each in split_checksums(joined)]
    write_snapshot(folder, backup.metadata, map(zlib.decompress, chunks))
    print(f"Downloading and rebuilding the tables: {time.process_time() - began:.0f} s of CPU time")


async def run(folder: Path, endpoint: str, packages: int) -> None:
    settings = {
        "DATA_DIR": str(folder),
        "UPSTREAM_ENABLED": "false",
        "HEXHUB_README_PICTURES": "false",
        "HEXHUB_BACKUP_DIR": "s3://backups",
        "HEXHUB_BACKUP_PASSPHRASE": "a benchmark passphrase",
        "HEXHUB_BACKUP_S3_ENDPOINT": endpoint,
        "HEXHUB_BACKUP_S3_ACCESS_KEY_ID": "bench",
        "HEXHUB_BACKUP_S3_SECRET_ACCESS_KEY": "bench",
    }
    async with open_hub(folder, settings) as hub:
        schedule, results = hub.backups, []
        assert isinstance(schedule, BucketSchedule)
        baseline_mb, clock = memory_mb(), ManualClock(Timings())
        clock.stop()
        source = replace(hub.backup_source(), clock=clock)

        async def back_up(name: str | None, *, rescan: bool = False) -> None:
            clock.advance(1)  # backups are named by the second
            row = await measure(schedule.run(source, rescan=rescan), endpoint, baseline_mb)
            if name:
                results.append([name, *row])

        names = load.names(random.Random(load.SEED), packages)
        await schedule.claim(hub.backup_source())
        await back_up("First, without the objects")
        await back_up("Idle")
        await add_activity(hub, names, PUBLISHES, 0)
        await back_up(f"{PUBLISHES} publishes, {DOWNLOADED} downloaded packages")
        await back_up("Rescan and pruning", rescan=True)
        await add_activity(hub, names, BULK_PUBLISHES, 1)
        await back_up(f"{BULK_PUBLISHES} publishes")
        for seed in range(2, RUNS_PER_DAY + 2):
            await add_activity(hub, names, PUBLISHES, seed)
            await back_up(None)
        await back_up(f"Rescan that retains {RUNS_PER_DAY} more backups", rescan=True)
        clock.ahead += timedelta(days=2)
        await back_up("Rescan that deletes them", rescan=True)
    head = (
        "Run",
        "CPU time",
        "Requests",
        "Uploaded",
        "Peak added memory",
        "Loop CPU per 20 ms poll, max",
    )
    tables.show(head, results)
    await rebuild_tables(schedule, folder / "rebuilt")


def fill(folder: Path, packages: int, releases: int) -> None:
    async def write() -> None:
        settings = {"DATA_DIR": str(folder), "UPSTREAM_ENABLED": "false"}
        async with open_hub(folder, settings) as hub:
            registry = load.Registry(packages, releases, [(b"", 20_000)], hub.now().date())
            rows = with_distinct_objects(registry.rows())
            while batch := list(islice(rows, load.BATCH)):
                await load.put_all(hub.store, batch)
            await hub.node.snapshot()

    asyncio.run(write())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--packages", type=int, default=20_000)
    parser.add_argument("--releases", type=int, default=250_000)
    given = parser.parse_args()
    gc.set_threshold(10_000)  # as `hexhub serve` does
    gc.freeze()
    with (
        tempfile.TemporaryDirectory(prefix="hexhub-bench-") as name,
        socket.create_server(("127.0.0.1", 0)) as listener,
    ):
        # In its own process, so that its freed memory does not hide the memory of a backup.
        filling = multiprocessing.Process(
            target=fill, args=(Path(name), given.packages, given.releases)
        )
        filling.start()
        filling.join()
        if filling.exitcode:
            raise SystemExit("the registry could not be generated")
        bucket = multiprocessing.Process(target=serve_bucket, args=(listener, 2 * given.releases))
        bucket.start()
        try:
            endpoint = f"http://127.0.0.1:{listener.getsockname()[1]}"
            asyncio.run(run(Path(name), endpoint, given.packages))
        finally:
            bucket.kill()
            bucket.join()


if __name__ == "__main__":
    main()
