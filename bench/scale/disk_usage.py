"""The disk space that each kind of history takes in the tables.

python -m bench.scale.disk_usage
"""

from __future__ import annotations

import asyncio
import tempfile
from collections.abc import Awaitable, Callable
from pathlib import Path

from cluster import Transaction
from hexhub import config, schema as s
from hexhub.hub import Hub
from hexhub.node import app
from hexhub.services.integrity import audit_chain
from hexhub.services.retention import expired_rows
from hexhub.services.usage import download_totals
from tests.support import aged_hub as aged

SETTINGS = {"UPSTREAM_ENABLED": "false", "HEXHUB_LOG_LEVEL": "warning"}
DOWNLOADED = 100
SIZE = aged.Size(downloaded_releases=DOWNLOADED)

Fill = Callable[[Hub, aged.History, int], Awaitable[object]]


async def add_removals(hub: Hub, history: aged.History, count: int) -> None:
    def add(tx: Transaction, start: int) -> None:
        for number in range(start, start + 100):
            key = {"repository": aged.LARGE_ORG, "package": "core", "version": aged.version(number)}
            objects, reason = (bytes(32), bytes(32)), "expired by a retention policy"
            tx.put(s.Removed(**key, reason=reason, objects=objects, removed_at=hub.now()))

    for start in range(0, count, 100):
        await hub.store.transact(add, start)


async def add_ci_jobs(hub: Hub, history: aged.History, count: int) -> None:
    await history.add_ci_jobs(aged.Size(publishers=1, job_keys=count), "https://ci.example.org")
    await expired_rows.delete_expired(hub.store, hub.now())


KINDS: dict[str, tuple[int, Fill]] = {
    "audit record": (20_000, lambda hub, history, count: history.add_audit_records(count)),
    "release with docs": (
        2000,
        lambda hub, history, count: history.add_releases(
            aged.LARGE_ORG, "measured", count, with_docs=True
        ),
    ),
    "day with downloads": (
        DOWNLOADED * aged.DOWNLOAD_DAYS,
        lambda hub, history, count: history.add_downloads(DOWNLOADED),
    ),
    "CI job": (5000, add_ci_jobs),
    "removal record": (20_000, add_removals),
}


async def snapshot_size(hub: Hub) -> int:
    """A snapshot is a copy of the tables without their free pages."""
    await audit_chain.seal_waiting(hub.store)
    await download_totals.update(hub.store, hub.now().date())
    folder = await hub.node.snapshot()
    return await asyncio.to_thread(
        lambda: sum(each.stat().st_size for each in folder.glob("*.mdb"))
    )


async def measure(count: int, fill: Fill) -> float:
    """Return the bytes per item."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        async with app.open_hub(config.load(SETTINGS | {"DATA_DIR": name}, checkout=folder)) as hub:
            history = aged.History(hub)
            await history.add_accounts(SIZE, "https://sso.example.org")
            await history.add_packages(SIZE)
            await history.delete_emails()
            before = await snapshot_size(hub)
            await fill(hub, history, count)
            await history.delete_emails()
            return (await snapshot_size(hub) - before) / count


def main() -> None:
    for name, (count, fill) in KINDS.items():
        print(f"{name:20} {asyncio.run(measure(count, fill)):8,.0f} bytes each ({count:,} added)")


if __name__ == "__main__":
    main()
