"""Operator routes for the configured backup destination. A request can never name another one."""

from __future__ import annotations

from cluster import using_disk_reserve
from hexhub.actions.node_status import takeovers
from hexhub.backup.ownership import DESTINATION, describe_problem
from hexhub.backup.schedules.base import IncompleteBackup, require_schedule
from hexhub.backup.schedules.directory import DirectorySchedule
from hexhub.backup.schedules.latest import list_and_check
from hexhub.domain.core import audit
from hexhub.domain.operations import backups
from hexhub.errors import StorageFull, Unavailable
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Scope, Spec
from hexhub.storage.ownership import location_state
from hexhub.storage.ownership.rule import require_claimable

routes = Routes(operator_pipeline)


@routes.get("/backups", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    job="backup list",
    returns="""{location: str, node: str, interval_seconds: int, backups: [{name: str,
    created_at: time, complete: bool, bytes: int|null, tables_only: bool}], problem: str|null,
    latest_result: object|null, latest_node: str|null, tables_only: bool, space_warning: str|null,
    latest_backup: object|null, needs_passphrase: bool, incremental: bool,
    state: str, reason: str, command: str|null}""",
)
async def list_backups(hub: Hub) -> object:
    """List the scheduled backups, newest first, with the latest result on any node."""
    schedule = require_schedule(hub.backups)
    with hub.store.view() as view:  # first, so that the listing includes the latest result's file
        outcomes = backups.outcomes(view)
    latest_node = max(outcomes, key=lambda name: outcomes[name].at, default=None)
    try:
        entries, latest = await list_and_check(schedule, hub.node)
    except OSError as error:
        raise Unavailable(f"cannot read {schedule.location}: {error.strerror}") from None
    space_warning = None
    try:
        space_warning = await schedule.forecast_space(hub.backup_source())
        status = await schedule.read_ownership(hub.backup_source())
        problem, state = describe_problem(status), location_state.present(status, "backups")
    except OSError as error:  # a full or read-only directory can still be listed
        problem = f"cannot access the ownership markers in {schedule.location}: {error.strerror}"
        state = location_state.inaccessible(problem)
    return {
        "location": schedule.location,
        "node": hub.node.settings.name,
        "interval_seconds": int(schedule.every.total_seconds()),
        "backups": [entry.as_json() for entry in reversed(entries)],
        "problem": problem,
        **state._asdict(),
        "latest_result": outcomes[latest_node] if latest_node else None,
        "latest_node": latest_node,
        "latest_backup": latest,
        "needs_passphrase": schedule.needs_passphrase,
        "space_warning": space_warning,
        "incremental": schedule.incremental,
        "tables_only": isinstance(schedule, DirectorySchedule) and schedule.tables_only,
    }


@routes.post("/backups", allow=WRITE)
@Spec(
    scope=Scope.BACKUPS,
    job="backup run",
    stoppable=True,
    returns="""{location: str, node: str, name: str, complete: bool, bytes: int|null,
    warning: str|null, omitted: int}""",
)
async def run_backup(call: Call, *, rescan: bool) -> object:
    """Create a backup at the configured destination now. `rescan` checks it again."""
    hub, schedule = call.hub, require_schedule(call.hub.backups)
    node = hub.node.settings.name
    details = {"about": node, "node": node}
    with using_disk_reserve():  # a backup prunes first, which can free this disk
        await hub.store.transact(
            audit.record, operator_origin(call), "backup.create", details, call.now
        )
    result: dict[str, object] = {"location": schedule.location, "node": node}
    try:
        outcome = await schedule.run(hub.backup_source(), rescan=rescan)
    except IncompleteBackup as error:
        result |= {"name": error.name, "complete": False, "omitted": error.omitted}
        result |= {"bytes": None, "warning": str(error)}
    except StorageFull as error:  # the same status as for a full disk
        raise Unavailable(f"backup failed: {error}") from None
    except OSError as error:
        path = f": {error.filename}" if error.filename else ""
        raise Unavailable(f"backup failed: {error.strerror or error}{path}") from None
    else:
        result |= {"name": outcome.file, "complete": True, "omitted": outcome.omitted}
        result |= {"bytes": outcome.size, "warning": outcome.warning}
    return result


@routes.post("/backups/claim", allow=WRITE)
@Spec(
    idempotent=True,
    returns="""{location: str, cluster: str, claimed: bool, displaced: [object], ownership: str,
    needs_restore: bool, state: str, reason: str, command: str|null}""",
)
async def claim_backups(call: Call, *, dry_run: bool, force: bool) -> object:
    """Make this cluster the owner of its backup destination, and report the displaced clusters.

    A hub without releases needs `force` to claim existing backups.
    """
    hub, schedule = call.hub, require_schedule(call.hub.backups)
    source = hub.backup_source()
    cluster = hub.node.status().cluster
    await hub.store.barrier()  # a partitioned node may have been removed from its cluster
    if not hub.state.is_superseded:
        schedule.ownership(source).require_member()
    try:
        before = await schedule.read_ownership(source)
        displaced = before.displaced(cluster)
        if not dry_run:
            require_claimable(before, DESTINATION, force=force)
            # Recorded first: a claim allows deletion, so it must never take effect without a record.
            names = ", ".join(sorted(each.cluster for each in displaced))
            details = {"about": schedule.location, "displaced": names}
            await takeovers.record_claim(hub, operator_origin(call), "backup.claim", details)
            await schedule.claim(source, force=force)
    except OSError as error:
        raise Unavailable(f"cannot access {schedule.location}: {error.strerror}") from None
    return {
        "location": schedule.location,
        "cluster": cluster,
        "claimed": not dry_run,
        "displaced": displaced,
        "ownership": before.state,
        **location_state.present(before, "backups")._asdict(),
        "needs_restore": before.needs_restore,
    }
