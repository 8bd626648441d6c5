"""The administration page for backups: list, create, verify, download."""

from __future__ import annotations

import asyncio

from aiohttp.web import StreamResponse

from hexhub.backup import InvalidBackup
from hexhub.backup.catalog import Entry
from hexhub.backup.schedules.base import Schedule, require_schedule
from hexhub.backup.schedules.directory import DirectorySchedule
from hexhub.backup.schedules.directory_archives import ArchiveSchedule
from hexhub.backup.schedules.latest import list_and_check
from hexhub.backup.threads import run_in_thread
from hexhub.domain.core import audit
from hexhub.domain.core.typed_names import abbreviate
from hexhub.domain.operations import backups
from hexhub.errors import HubError, NotFound, Unavailable
from hexhub.formats.text.plurals import pluralize
from hexhub.formats.text.times import format_time
from hexhub.http.blobs import Streamed
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.runtime.task_runner import describe
from hexhub.services.jobs.jobs import Progress, Work
from hexhub.sites.web.admin import backup_forwarding, jobs, pipeline, usage
from hexhub.sites.web.common.form_pipelines import form_text
from hexhub.sites.web.common.formatting import size
from hexhub.storage.ownership import location_state
from hexhub.storage.spool import file_chunks

LISTED_MAX = 50
COMPRESSION_RATIO = 3
"""The rough compression ratio of tables in a backup; used for the progress bar only."""


routes = Routes(pipeline.administration)


@routes.get("/backups", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """List the backups of the member that ran the latest one, and each node's latest result."""
    hub, schedule = call.hub, call.hub.backups
    files: list[Entry] = []
    location = latest = None
    try:
        async with asyncio.timeout(hub.timings.backup_listing_s):
            if schedule:
                files, latest = await list_and_check(schedule, hub.node)
                ownership = await schedule.read_ownership(hub.backup_source())
                location = location_state.present(ownership, "backups")
    except TimeoutError:
        location = location_state.inaccessible("the backup destination did not respond in time")
    except (HubError, OSError) as error:
        location = location_state.inaccessible(describe(error))
    holder_problem = None
    if holder := backup_forwarding.find_other_holder(call, [each.name for each in files]):
        try:
            return await backup_forwarding.forward_page(call, holder)
        except Unavailable as error:
            holder_problem = str(error)
    with hub.store.view() as view:
        outcomes = sorted(backups.outcomes(view).items())
        failures = backups.failed_verifications(view)
    status = hub.node.status()
    return pipeline.page(
        "backups.html",
        schedule=schedule,
        minutes=int(schedule.every.total_seconds() // 60) if schedule else 0,
        files=files[::-1][: LISTED_MAX if schedule and schedule.incremental else None],
        total=len(files),
        tables_only=isinstance(schedule, DirectorySchedule) and schedule.tables_only,
        ownership=location,
        outcomes=outcomes,
        latest=latest,
        failed_verifications=failures,
        holder=holder,
        holder_problem=holder_problem,
        node=status.node,
        leader=status.leader,
        several=len(status.members) > 1,
    )


@routes.post("/backups/new", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Create backup", fields="node")
@backup_forwarding.on_named_member
async def create(call: Call) -> StreamResponse:
    """Create a backup now, in the background."""
    hub, schedule = call.hub, _schedule(call)
    expected = 0
    if isinstance(schedule, ArchiveSchedule):
        expected = (await usage.measure_disk(hub))["snapshot"] // COMPRESSION_RATIO
        expected += 0 if schedule.tables_only else (await usage.sums(hub)).size
    id = await hub.jobs.begin(
        call.origin,
        "backup.create",
        hub.node.settings.name,
        backup_job(hub, schedule),
        total=expected or None,
        unit="bytes",
    )
    return jobs.redirect_to_job(id)


@routes.post("/backups/verify", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Verify backup", fields="file, node")
@backup_forwarding.on_named_member
async def verify(call: Call) -> StreamResponse:
    """Verify every hash in a backup, in the background."""
    schedule, name = _schedule(call), form_text(call, "file")
    if all(entry.name != name for entry in await schedule.entries()):
        raise NotFound("Backup not found on this node.")
    id = await call.hub.jobs.begin(
        call.origin, "backup.verify", name, verification_job(call.hub, schedule, name), unit="bytes"
    )
    return jobs.redirect_to_job(id)


@routes.post("/backups/download", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Download backup", fields="file, node", is_repeatable=True)
@backup_forwarding.on_named_member
async def download(call: Call) -> StreamResponse:
    """Send the file. It contains everything, so the audit log records the download."""
    schedule = _schedule(call)
    if not isinstance(schedule, DirectorySchedule):
        raise NotFound("Backups in S3 cannot be downloaded. Run `hexhub backup create`.")
    path = await run_in_thread(schedule.find, form_text(call, "file"))
    about = {"about": path.name, "node": call.hub.node.settings.name}
    await call.hub.store.transact(audit.record, call.origin, "backup.download", about, call.now)
    headers = {
        "Content-Type": "application/gzip",
        "Content-Disposition": f'attachment; filename="{path.name}"',
        "Cache-Control": "no-store",
        "X-Content-Type-Options": "nosniff",
    }
    return Streamed(200, headers, file_chunks(path))


def _schedule(call: Call) -> Schedule:
    return require_schedule(call.hub.backups)


def backup_job(hub: Hub, schedule: Schedule) -> Work:
    """Return a job that creates a backup on this node and records the result in the store."""

    async def work(progress: Progress) -> str:
        outcome = await schedule.run(hub.backup_source(), progress.step)
        if outcome.warning:
            progress.step(0, failed=True, note=outcome.warning)
        omitted = f", without {pluralize(outcome.omitted, 'unreadable mirror file')}"
        content = size(outcome.size) + (omitted if outcome.omitted else "")
        return f"Created {outcome.file} ({content}). Verify it before you rely on it."

    return work


def verification_job(hub: Hub, schedule: Schedule, name: str) -> Work:
    """Return a job that verifies a backup, and records the result for the page and the checks."""

    async def work(progress: Progress) -> str:
        try:
            result = await verify_backup(progress)
        except InvalidBackup as error:
            await hub.store.transact(backups.record_verification, name, describe(error))
            raise
        await hub.store.transact(backups.record_verification, name, None)
        return result

    async def verify_backup(progress: Progress) -> str:
        checked = await schedule.verify(name, progress.step)
        if missing := len(checked.missing) + (0 if schedule.in_bucket else checked.lost_files):
            raise InvalidBackup(
                f"The backup is incomplete: {pluralize(missing, 'object')} missing. "
                f"{abbreviate(sorted(checked.labels.values()))}".rstrip()
            )
        tables_only = checked.header.tables_only
        content = (
            "tables only (no packages)" if tables_only else pluralize(checked.objects, "object")
        )
        if checked.omitted:
            content += f" (without {pluralize(len(checked.omitted), 'cached mirror file')})"
        return (
            f"Backup verified: {pluralize(checked.files, 'file')}, "
            f"{content}, {size(checked.size)}, "
            f"as of {format_time(checked.header.created_at)}, key {checked.header.fingerprint}. "
            + checked.header.describe_recovery()
        )

    return work
