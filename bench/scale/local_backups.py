"""The disk space and time of a week's backups in a directory, for both types.

    python -m bench.scale.local_backups [--files 10000]

The cache has incompressible files of 100 KB on average, and grows by 1% per day. The node runs in
this process, on a clock that skips the time between backups. Space is counted in allocated blocks.
"""

from __future__ import annotations

import argparse
import asyncio
import random
import tempfile
import time
from dataclasses import replace
from pathlib import Path

from bench.scale.backup import open_hub
from bench.support import load, tables
from cluster.files import used_bytes
from hexhub.hub import Hub
from hexhub.schema import CachedFile
from hexhub.timings import Timings
from tests.support.clock import ManualClock

DAYS, MEAN_BYTES, BATCH = 7, 100_000, 100


async def add_files(hub: Hub, generator: random.Random, count: int) -> None:
    for start in range(0, count, BATCH):
        rows = []
        for _ in range(min(BATCH, count - start)):
            size = int(generator.expovariate(1 / MEAN_BYTES)) + 1
            async with hub.files.spool.wrap(generator.randbytes(size)) as spooled:
                await hub.storage.put(spooled)
            path = f"tarballs/p{spooled.checksum.hex()[:12]}-1.0.0.tar"
            rows.append(
                CachedFile(
                    path=path,
                    checksum=spooled.checksum,
                    size=size,
                    upstream="",
                    fetched_at=hub.now(),
                )
            )
        await load.put_all(hub.store, rows)


async def measure(folder: Path, kind: str, files: int) -> list[str]:
    settings = {
        "DATA_DIR": str(folder / "data"),
        "UPSTREAM_ENABLED": "false",
        "HEXHUB_README_PICTURES": "false",
        "HEXHUB_BACKUP_DIR": str(folder / "backups"),
        "HEXHUB_BACKUP_TYPE": kind,
    }
    generator, clock, seconds = random.Random(load.SEED), ManualClock(Timings()), []
    async with open_hub(folder / "data", settings) as hub:
        source = replace(hub.backup_source(), clock=clock)
        for day in range(DAYS):
            await add_files(hub, generator, files // 100 if day else files)
            clock.advance(86400)
            began = time.monotonic()
            await hub.backups.run(source)
            seconds.append(time.monotonic() - began)
        assert len(await hub.backups.entries()) == DAYS
    sizes = (f"{used_bytes(folder / each) / 1e9:.2f} GB" for each in ("data/storage", "backups"))
    return [kind, *sizes, f"{seconds[0]:.0f} s", f"{seconds[-1]:.0f} s"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--files", type=int, default=10_000)
    files, results = parser.parse_args().files, []
    for kind in ("incremental", "archive"):
        with tempfile.TemporaryDirectory(prefix="hexhub-bench-") as name:
            results.append(asyncio.run(measure(Path(name), kind, files)))
    tables.show(("Type", "Cache", "Seven backups", "First backup", "Seventh backup"), results)


if __name__ == "__main__":
    main()
