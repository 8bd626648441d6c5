"""The administration page for backups: list, create, verify, download."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

from aiohttp.web import StreamResponse

from cluster import ClusterError
from hexhub.backup import InvalidBackup, read
from hexhub.backup.schedule import Schedule
from hexhub.domain.core import audit
from hexhub.domain.operations import backups
from hexhub.domain.operations.backups import Outcome
from hexhub.errors import HubError, NotFound
from hexhub.http.blobs import Streamed
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.sites.web.admin import jobs, pipeline, usage
from hexhub.sites.web.common.form_pipelines import form_text
from hexhub.sites.web.common.formatting import pluralize, size
from hexhub.tasks.jobs import Progress, Work

CHUNK_SIZE = 1 << 20
COMPRESSION_RATIO = 3
"""The rough compression ratio of tables in a backup; used for the progress bar only."""


def routes(used: usage.Usage) -> Routes:
    """Build the backup routes. `used` provides the size estimate for the progress bar."""
    found = Routes(pipeline.administration)

    @found.get("/backups", allow=pipeline.READ_ACCESS)
    async def show(call: Call) -> StreamResponse:
        """List this node's backups, newest first, and the latest result on each node."""
        hub, schedule = call.hub, call.hub.backups
        files = await asyncio.to_thread(_files, schedule) if schedule else []
        with hub.store.view() as view:
            outcomes = sorted(backups.outcomes(view).items())
        status = hub.node.status()
        return pipeline.page(
            "backups.html",
            schedule=schedule,
            every=round(schedule.every.total_seconds() / 3600) if schedule else 0,
            files=files,
            outcomes=outcomes,
            node=status.node,
            leader=status.leader,
            several=len(status.members) > 1,
        )

    @found.post("/backups/new", allow=pipeline.WRITE_ACCESS)
    async def create(call: Call) -> StreamResponse:
        """Create a backup now, in the background."""
        hub, schedule = call.hub, _schedule(call)
        tables = (await usage.measure_disk(hub))["snapshot"] // COMPRESSION_RATIO
        expected = 0 if schedule.tables_only else (await used.sums(hub)).size
        id = await hub.jobs.begin(
            call.origin,
            "backup.create",
            hub.node.settings.name,
            backup_job(hub, schedule),
            total=expected + tables or None,
            unit="bytes",
        )
        return jobs.redirect_to_job(id)

    @found.post("/backups/verify", allow=pipeline.WRITE_ACCESS)
    async def verify(call: Call) -> StreamResponse:
        """Verify every hash in a backup, in the background."""
        path = _schedule(call).find(form_text(call, "file"))
        begin = call.hub.jobs.begin
        id = await begin(
            call.origin, "backup.verify", path.name, verification_job(path), unit="bytes"
        )
        return jobs.redirect_to_job(id)

    @found.post("/backups/download", allow=pipeline.WRITE_ACCESS)
    async def download(call: Call) -> StreamResponse:
        """Send the file. It contains everything, so the audit log records the download."""
        path = _schedule(call).find(form_text(call, "file"))
        about = {"about": path.name, "node": call.hub.node.settings.name}
        await call.hub.store.transact(audit.record, call.origin, "backup.download", about, call.now)
        headers = {
            "Content-Type": "application/gzip",
            "Content-Disposition": f'attachment; filename="{path.name}"',
            "Cache-Control": "no-store",
            "X-Content-Type-Options": "nosniff",
        }
        return Streamed(200, headers, _read_chunks(path))

    return found


def _schedule(call: Call) -> Schedule:
    if call.hub.backups is None:
        raise NotFound("Backups are not configured on this node. Set HEXHUB_BACKUP_DIR.")
    return call.hub.backups


def _files(schedule: Schedule) -> list[dict[str, object]]:
    found: list[dict[str, object]] = []
    for at, path in sorted(schedule.kept(), reverse=True):
        try:
            found.append({"at": at, "name": path.name, "size": path.stat().st_size})
        except FileNotFoundError:
            continue  # the schedule has just deleted it
    return found


def backup_job(hub: Hub, schedule: Schedule) -> Work:
    """Return a job that creates a backup on this node and records the result in the store."""

    async def work(progress: Progress) -> str:
        try:
            path = await schedule.create_backup(hub.backup_source(), progress.step)
        except (HubError, ClusterError, OSError) as error:
            schedule.failures += 1
            await _record_outcome(
                hub, Outcome(at=hub.now(), error=str(error) or type(error).__name__)
            )
            raise
        made = path.stat().st_size
        await _record_outcome(hub, Outcome(at=hub.now(), file=path.name, size=made))
        return f"Created {path.name} ({size(made)}). Verify it before you rely on it."

    return work


async def _record_outcome(hub: Hub, outcome: Outcome) -> None:
    await hub.store.transact(backups.record_outcome, hub.node.settings.name, outcome)


def verification_job(path: Path) -> Work:
    """Return a job that verifies a backup."""

    async def work(progress: Progress) -> str:
        loop, ended = asyncio.get_running_loop(), threading.Event()

        def take(name: str, pieces: Iterator[bytes]) -> None:
            for piece in pieces:
                if ended.is_set():
                    raise InvalidBackup("verification was canceled")
                loop.call_soon_threadsafe(progress.step, len(piece))

        try:
            checked = await asyncio.to_thread(read.walk, path, take)
        finally:
            ended.set()
        if checked.manifest.missing:
            progress.step(0, failed=True, note=f"{len(checked.manifest.missing):,} objects missing")
        return (
            f"Backup verified: {pluralize(len(checked.manifest.members), 'file')}, "
            f"{pluralize(checked.objects, 'object')}, {size(checked.size)}, "
            f"as of {checked.header.created_at:%Y-%m-%d %H:%M} UTC, key {checked.header.fingerprint}."
        )

    return work


async def _read_chunks(path: Path) -> AsyncIterator[bytes]:
    with await asyncio.to_thread(path.open, "rb") as file:
        while piece := await asyncio.to_thread(file.read, CHUNK_SIZE):
            yield piece
