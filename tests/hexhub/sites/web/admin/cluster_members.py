"""Runs in-process hubs as cluster members."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from aiohttp import ClientSession
from aiohttp.web import ServerRunner, TCPSite
from argon2 import PasswordHasher

from hexhub import config
from hexhub.monitoring.metrics.page import Metrics
from hexhub.node import app
from tests.hexhub.hubs import SIGNING_KEY, TestHub, quiet_log
from tests.support.clock import ManualClock


@asynccontextmanager
async def running_member(folder: Path, name: str, nodes: str) -> AsyncIterator[TestHub]:
    """One of two nodes in this process, with an unreachable upstream."""
    mine = next(each for each in nodes.split(",") if each.startswith(name))
    environ = {
        "DATA_DIR": str(folder / name / "data"),
        "NODE_NAME": name,
        "CLUSTERING_ENABLED": "true",
        "CLUSTER_NODES": nodes,
        "CLUSTER_PORT": mine.rpartition(":")[2],
        "SECRET_KEY_BASE": "s" * 64,
        "SIGNING_KEY_FILE": str(SIGNING_KEY),
        "UPSTREAM_REPO_URL": "http://127.0.0.1:1",
        "UPSTREAM_RETRY_ATTEMPTS": "0",
        "HEXHUB_BACKUP_DIR": str(folder / name / "backups"),
    }
    loaded, clock, faults = config.load(environ, checkout=folder / name), ManualClock(), list[str]()
    clock.timings.last_flush_s = 0.1  # the second node to stop has no quorum
    async with app.open_hub(loaded, clock=clock, linked=True) as hub:
        hub.auth.passwords._hasher = PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)
        runner = ServerRunner(app.public_site(loaded, hub, Metrics(), quiet_log(faults)))
        await runner.setup()
        await TCPSite(runner, "127.0.0.1", 0).start()
        try:
            async with ClientSession(auto_decompress=False) as session:
                url = f"http://127.0.0.1:{runner.addresses[0][1]}"
                yield TestHub(hub, session, url, clock, faults, folder / name)
        finally:
            await runner.cleanup()
    assert not faults, faults[0]
