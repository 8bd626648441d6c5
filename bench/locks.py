"""Measure the CPU milliseconds of lock file checks on a hub the size of hex.pm.

    python -m bench.locks [--packages 20000] [--releases 250000] [--locked 300] [--projects 2000]

Each project has its own lock file. An advisory is then added for a package that few projects use.
"""

from __future__ import annotations

import argparse
import asyncio
import random
import statistics
import tempfile
import time
from itertools import islice
from pathlib import Path

from bench import load
from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.projects import projects
from hexhub.formats.advisories import osv
from hexhub.formats.dependencies.lockfile import LockedRelease
from hexhub.schema import PUBLIC, ProjectLock, Release
from hexhub.tasks.projects_checks import ProjectChecks
from tests.hexhub import hubs
from tests.support.locks import mix_lock

PUT = "/api/orgs/acme/projects/{}/lock"


async def fill(hub: hubs.TestHub, count: int, locks: list[list[LockedRelease]]) -> None:
    """Store projects as uploads would, without checking their lock files."""
    now = hub.hub.now()
    for n in range(count):
        found = locks[n % len(locks)]
        lock = ProjectLock(
            organization="acme",
            project=f"project_{n}",
            ref="main",
            upload="1",
            file="mix.lock",
            checksum=bytes(32),
            size=0,
            packages=len(found),
            uploaded_by="operator",
            uploaded_at=now,
            changed_at=now,
            created_at=now,
        )
        *first, last = projects.batches(projects.rows(lock, found, b""))
        for batch in first:
            await hub.hub.store.transact(projects.put_part, lock, batch, now)
        await hub.hub.store.transact(projects.complete, OPERATOR, lock, last, now)


def chosen(releases: list[Release], count: int) -> list[LockedRelease]:
    """Select packages for a lock file, with one release each."""
    by_name = {row.package: row for row in releases}
    rows = random.sample(sorted(by_name.values(), key=lambda row: row.package), count)
    return [LockedRelease(row.package, row.version, PUBLIC, None, ()) for row in rows]


async def measure(packages: int, releases: int, locked: int, count: int) -> None:
    random.seed(7)
    with tempfile.TemporaryDirectory() as folder:
        async with hubs.running(Path(folder)) as hub:
            await load.fill(hub.hub, packages, releases)
            mara = await hub.user("mara")
            await hub.organization("acme", mara)
            with hub.hub.store.view() as view:
                rows = list(islice(view.scan(Release), 50_000))
            locks = [chosen(rows, locked) for _ in range(20)]
            times = []
            for found in locks:
                body = mix_lock({each.name: each.version for each in found})
                began = time.process_time()
                answer = await mara.post("/api/check", data=body)
                times.append((time.process_time() - began) * 1000)
                assert answer.status == 200, answer.body
            print(f"check of {locked} locked packages over HTTP: {statistics.median(times):.0f} ms")

            await fill(hub, count, locks)
            checks = ProjectChecks(hub.hub.node, lambda: hub.hub.lock_check, hub.hub.clock)
            hub.hub.store.subscribe(checks.changed)
            name = next(
                each.name for each in locks[0] if all(each not in other for other in locks[1:])
            )
            entry = osv.read(_advisory(name))
            await hub.hub.store.transact(advisories.put, OPERATOR, [entry], hub.hub.now())
            began = time.process_time()
            found = checks.affected_branches()
            took = (time.process_time() - began) * 1000
            print(f"{len(found)} of {count} projects found for an advisory: {took:.1f} ms")
            began = time.process_time()
            await checks.check_changed()
            took = time.process_time() - began
            print(f"affected projects rechecked and email queued: {took:.2f} s")


def _advisory(package: str) -> dict[str, object]:
    moment = "2026-03-01T10:00:00Z"
    return {
        "id": "BENCH-1",
        "summary": "for this measurement",
        "published": moment,
        "modified": moment,
        "affected": [
            {
                "package": {"ecosystem": "Hex", "name": package},
                "ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}]}],
            }
        ],
    }


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--packages", type=int, default=20_000)
    parser.add_argument("--releases", type=int, default=250_000)
    parser.add_argument("--locked", type=int, default=300)
    parser.add_argument("--projects", type=int, default=2000)
    given = parser.parse_args()
    asyncio.run(measure(given.packages, given.releases, given.locked, given.projects))
