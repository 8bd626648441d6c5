"""The memory, disk space and CPU time of the download history, for 200 keys with 1,000 releases each.

python -m bench.scale.download_history
"""

from __future__ import annotations

import asyncio
import tempfile
import time
import tracemalloc
from collections.abc import Iterator
from pathlib import Path
from statistics import median

from bench.scale.disk_usage import snapshot_size
from hexhub.formats.repository.download_events import DownloadedRelease, Downloader, DownloadEvent
from hexhub.monitoring.metrics.request_stats import RequestStats
from tests.hexhub import hubs
from tests.hexhub.browser import Browser

KEYS, RELEASES = 200, 1000
RECORDS = KEYS * RELEASES
PASSWORD = "a long password"
QUERIES = ("", "package=package_99&version=1.0.0", "org=acme&key=ci-199", "user=nils", "key=unused")


def downloads_of(key: int) -> Iterator[DownloadEvent]:
    """Each event has its own strings, as those from a reader process do."""
    owner = "org:acme" if key % 2 else "user:nils"
    for number in range(RELEASES):
        mirrored = number % 10 > 0
        repository, organization = ("hexpm", "") if mirrored else ("acme", "acme")
        name, version = f"package_{number // 5}", f"1.{number % 5}.0"
        release = DownloadedRelease(repository, name, version, mirrored, organization)
        yield Downloader(owner, "key", f"{key:016x}", f"ci-{key}"), release, f"192.0.2.{key}"


async def measure_writes(hub: hubs.TestHub) -> None:
    recorder, size = hub.hub.download_history, await snapshot_size(hub.hub)
    tracemalloc.start()
    for key in range(KEYS):
        recorder.add(downloads_of(key))
    print(f"buffer: {tracemalloc.get_traced_memory()[1] / 1e6:.1f} MB")
    tracemalloc.stop()
    began, began_cpu = time.monotonic(), time.process_time()
    await recorder.flush()
    cpu_us = (time.process_time() - began_cpu) / RECORDS * 1e6
    print(f"flush: {time.monotonic() - began:.0f} s, {cpu_us:.0f} µs of CPU time per record")
    print(f"disk: {(await snapshot_size(hub.hub) - size) / RECORDS:.0f} bytes per record")

    hits, repeated = RequestStats(), list(downloads_of(KEYS - 1))
    began_cpu = time.process_time()
    for _ in range(KEYS):
        for event in repeated:
            hits.add_download(*event)
        recorder.add(*hits.take_downloads())
    print(f"repeated cache hit: {(time.process_time() - began_cpu) / RECORDS * 1e6:.1f} µs")


async def measure_pages(label: str, client: Browser | hubs.Person, path: str) -> None:
    """The time includes the client, which runs in this process."""
    for query in QUERIES:
        samples = []
        for _ in range(5):
            began = time.process_time()
            response = await client.get(f"{path}?{query}")
            samples.append(time.process_time() - began)
            assert response.status == 200
        print(f"{label:28} {query:36} {median(samples) * 1000:4.0f} ms of CPU time")


async def measure(folder: Path) -> None:
    async with hubs.running(folder) as hub:
        await hub.user("olaf", password=PASSWORD, admin=True)
        await hub.user("nils", password=PASSWORD)
        await hub.organization("acme", await hub.user("mara", password=PASSWORD))
        await measure_writes(hub)
        roles = {"mara": "organization administrator", "nils": "user"}
        for name, role in roles.items():
            browser = Browser(hub)
            await browser.sign_in(name, PASSWORD)
            await measure_pages(role, browser, "/dashboard/downloads")
        await measure_pages("admin API", await hub.key("olaf", "admin"), "/api/admin/downloads")


def main() -> None:
    with tempfile.TemporaryDirectory() as name:
        asyncio.run(measure(Path(name)))


if __name__ == "__main__":
    main()
