"""The operator's routes for the cluster: status, membership, draining, background tasks."""

from __future__ import annotations

from typing import Any

from aiohttp.web import StreamResponse

from cluster import NotJoined
from hexhub.actions.cluster_membership import (
    cluster_changes,
    cluster_members,
    cluster_safety,
    member_problems,
)
from hexhub.actions.node_status import task_status
from hexhub.backup.schedules import assignment
from hexhub.domain.core import cluster_version, settings
from hexhub.errors import Unavailable
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.sites.operator.framework.pipeline import (
    LOCAL,
    READ,
    WRITE,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.framework.specs import Query, Scope, Spec, json_response
from hexhub.sites.operator.maintenance.settings import DIFFERENCE
from hexhub.sites.shared.administration import cluster_requests
from hexhub.storage.copying.backfill import Backlog

routes = Routes(operator_pipeline)

VOTER_CHANGE = """{pending_objects: int, sources: [str], lost: [{used_by: str, object: str,
    mirror: bool}], loosened: [{setting: str, before: str, after: str, members: [str]}]}"""


async def _change(call: Call, action: cluster_changes.Action, name: str) -> StreamResponse:
    return json_response(*await cluster_requests.run(call, operator_origin(call), action, name))


@routes.get("/cluster", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    returns=(
        """{node: str, cluster: str|null, role: str, replica: bool,
    stale_seconds: float|null, leader: str|null, term: int, quorum: bool, applied: int,
    commit: int, members: [{name: str, role: str, replica: bool, reachable: bool, applied: int,
    lag: int, address: str, version: str, missing_objects~: int|null, on_demand~: bool,
    uncopied_files~: int|null}],
    pending_objects: int, version: str, disk_free: int|null, removed: bool,
    former_member: bool, state: str, state_reason: str, next_step: str, backup_voters: [str],
    backups_unassigned: bool, migration: {pending: bool, target_schema: int, waiting_for: [str],
    oldest_release: str}, first_release: str, drained: bool, schema: int,
    waiting_for: str, refused: {'*': str}, suspended: str, duplicates: {'*': str},
    conflicts: [str], rejoin_refusal: str, set_aside: {'*': str}, started_stale: bool,
    inherited_settings: {'*': {value: str, voters: [str]}}, empty_start: {'*': str},
    problems: [{member: str, work: str, problem: str, isolated: bool, avoided: bool, fix: str}],
    unchecked_members: [str], read_only_members: [str], tolerated_failures: int,
    can_download: bool|null,
    download_reason: str, can_publish: bool|null, publish_reason: str, voters_in_service: [str]}""",
        {"setting_differences": [DIFFERENCE]},
    ),
)
async def show(call: Call, *, objects: Query[bool], probe: Query[bool]) -> StreamResponse:
    """The members as this node sees them. `objects` also queries their `missing_objects`.

    With `probe`, every member starts to test its dependencies. `problems` has the results when
    `unchecked_members` is empty.
    """
    if probe:
        call.hub.health.request_check()
    value = await describe_cluster(call.hub, objects=objects)
    return json_response(value, 200 if value["quorum"] else 503)


async def describe_cluster(hub: Hub, *, objects: bool = False) -> dict[str, Any]:
    """Build the response of `show`."""
    backlogs = await hub.backlogs.of_members() if objects else None
    value: dict[str, Any] = cluster_members.state(
        hub.node, hub.state.current, hub.storage.behind, insider=True, backlogs=backlogs
    )
    if backlogs is not None and hub.mirror and hub.mirror.complete.mode.is_enabled:
        for member in value["members"]:
            member["uncopied_files"] = backlogs.get(member["name"], Backlog()).uncopied_files
    value |= hub.findings.service().as_json()
    value["voters_in_service"] = cluster_members.list_voters_in_service(hub)
    members = hub.node.status().members
    with hub.store.view() as view:
        value["migration"] = cluster_version.describe_migration(view.schema_number, members)
        value["first_release"] = (settings.get(view, settings.FIRST_RELEASE) or b"").decode()
    value["problems"] = member_problems.describe(hub)
    value["unchecked_members"] = sorted(hub.health.verdict.unchecked)
    own = [hub.health.name] if hub.node.status().disk_read_only else []
    value["read_only_members"] = own + hub.health.read_only
    value["tolerated_failures"] = member_problems.count_tolerated_failures(hub)
    has_settings = hub.backups is not None
    value["backup_voters"] = assignment.voters_with_settings(hub.node)
    value["backups_unassigned"] = assignment.is_unassigned(hub.node, has_settings=has_settings)
    value["started_stale"] = hub.node.lease_valid() and hub.state.started_stale
    value["setting_differences"] = hub.settings.differences()
    value["inherited_settings"] = {
        name: {"value": each.text, "voters": each.inherited_from}
        for name, each in hub.settings.inherited.items()
    }
    value["empty_start"] = {
        row.member: row.empty_start for row in hub.settings.published().voter_rows
    }
    return value


@routes.get("/cluster/safety", allow=READ)
@Spec(
    job="cluster status",
    returns="""{safe: bool, waiting_for: str, voters: int, lost: [{used_by: str,
    object: str, mirror: bool}], includes_mirror: bool}""",
    query={"wait": str | None},
)
async def safety(call: Call, *, mirror: Query[bool], leaving: Query[str | None]) -> object:
    """Check whether a voter can be stopped or removed. Allow `wait` seconds for replication.

    With `mirror`, every voter must also store the complete mirror's files. The members in
    `leaving`, separated by commas, only need to respond.
    """
    wait_s, names = cluster_requests.wait_of(call) or 0, leaving.split(",") if leaving else ()
    return await cluster_safety.check(call.hub, wait_s, mirror=mirror, leaving=names)


@routes.get("/cluster/clocks", allow=READ)
@Spec(scope=Scope.NODE_STATE, returns="{'*': float|null}")
async def clocks(hub: Hub) -> object:
    """Return each member's clock offset in seconds: positive if ahead, null if unreachable."""
    return await hub.clocks.measure_offsets() if hub.clocks else {}


@routes.post("/cluster/join", allow=LOCAL)
@Spec()
async def join(call: Call, *, target: str, discard: str | None, replica: bool) -> object:
    """Join the cluster of `target`. `discard` must name this node to allow deleting its data."""
    return await cluster_members.join(
        call.hub, operator_origin(call), target, discard, replica=replica
    )


@routes.post("/cluster/leave", allow=WRITE)
@Spec(
    scope=Scope.NODE,
    returns=(VOTER_CHANGE, "{left~: str}"),
    query=cluster_requests.QUERY,
    audit=True,
)
async def leave(call: Call) -> StreamResponse:
    """Copy this node's objects to the other voters, and leave the cluster.

    With `wait` (seconds), an unfinished copy returns 202 and `pending_objects`: repeat the request
    with the returned `sources`. `skip_copy` accepts the loss of objects.
    """
    return await _change(call, "leave", call.hub.node.settings.name)


@routes.post("/cluster/init", allow=LOCAL)
@Spec()
async def init(call: Call) -> object:
    """Start a former member or an unjoined node as a new hub."""
    return cluster_members.start_new_hub(call.hub)


@routes.post("/cluster/drain", allow=WRITE)
@Spec(
    scope=Scope.NODE,
    idempotent=True,
    returns="{node: str, drained: bool, leader: str|null, warnings~: [str]}",
    audit=True,
)
async def drain(call: Call) -> object:
    """Fail the health checks and hand over leadership, but keep serving."""
    return await cluster_members.set_drained(call.hub, drained=True)


@routes.post("/cluster/undrain", allow=WRITE)
@Spec(
    scope=Scope.NODE,
    idempotent=True,
    returns="{node: str, drained: bool, leader: str|null}",
    audit=True,
)
async def undrain(call: Call) -> object:
    """Pass the health checks again."""
    return await cluster_members.set_drained(call.hub, drained=False)


@routes.get("/tasks", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    returns="""[{name: str, state: str, last_success: time|null, failures: int,
    consecutive_failures: int, last_error: str|null}]""",
)
async def tasks(hub: Hub) -> object:
    """The status of this node's background tasks."""
    return task_status.report(hub.tasks)


@routes.post("/cluster/members/{name}/remove", allow=WRITE)
@Spec(
    job="cluster remove",
    returns=(VOTER_CHANGE, "{removed~: str}"),
    query=cluster_requests.QUERY,
    audit=True,
)
async def remove(call: Call) -> StreamResponse:
    """Remove another member. The parameters are those of `/cluster/leave`."""
    return await _change(call, "remove", call.path["name"])


@routes.post("/cluster/members/{name}/promote", allow=WRITE)
@Spec(
    job="cluster promote",
    returns=(VOTER_CHANGE, "{member: str, role: str}"),
    query=cluster_requests.QUERY,
    audit=True,
)
async def promote(call: Call) -> StreamResponse:
    """Make a read replica a voter. Repeat the request until `pending_objects` is 0."""
    return await _change(call, "promote", call.path["name"])


@routes.post("/cluster/members/{name}/demote", allow=WRITE)
@Spec(
    job="cluster demote",
    returns=(VOTER_CHANGE, "{member: str, role: str}"),
    query=cluster_requests.QUERY,
    audit=True,
)
async def demote(call: Call) -> StreamResponse:
    """Make a voter a read replica. Repeat the request until `pending_objects` is 0."""
    return await _change(call, "demote", call.path["name"])


@routes.post("/cluster/transfer", allow=WRITE)
@Spec(returns="{leader: str|null}", audit=True)
async def transfer(call: Call, *, to: str | None) -> object:
    """Transfer leadership to the member `to`, or to the most up-to-date one."""
    try:
        return await cluster_members.transfer(call.hub, to)
    except NotJoined as error:
        raise Unavailable(f"leadership was not transferred: {error}") from error


@routes.post("/cluster/snapshot", allow=WRITE)
@Spec(scope=Scope.NODE, job="cluster snapshot", returns="{folder: str}", audit=True)
async def snapshot(call: Call) -> object:
    """Write a snapshot of the tables now."""
    folder = await call.hub.node.snapshot()
    return {"folder": str(folder)}
