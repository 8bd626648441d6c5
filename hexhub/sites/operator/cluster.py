"""The operator's routes for the cluster: status, membership, draining, background tasks."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from cluster import NotJoined
from hexhub.backup import assignment
from hexhub.domain.core import cluster_version, settings
from hexhub.errors import Invalid, Unavailable
from hexhub.http import parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.pipeline import (
    LOCAL,
    READ,
    WRITE,
    json_response,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec
from hexhub.sites.shared import (
    cluster_changes,
    cluster_members,
    cluster_requests,
    cluster_safety,
    task_status,
)

routes = Routes(operator_pipeline)

CHANGE = Spec(query=cluster_requests.QUERY, audit=True)


async def _change(call: Call, action: cluster_changes.Action, name: str) -> StreamResponse:
    return json_response(*await cluster_requests.run(call, operator_origin(call), action, name))


@routes.get("/cluster", allow=READ)
@Spec(query={"objects": bool})
async def show(call: Call) -> StreamResponse:
    """The members as this node sees them. `objects` also queries their `missing_objects`."""
    hub = call.hub
    backlogs = await hub.backlogs.of_members() if parameters.flag(call, "objects") else None
    value = cluster_members.state(
        hub.node, hub.state.current, hub.storage.behind, insider=True, backlogs=backlogs
    )
    members = hub.node.status().members
    with hub.store.view() as view:
        value["migration"] = cluster_version.describe_migration(view.schema_number, members)
        value["first_release"] = (settings.get(view, settings.FIRST_RELEASE) or b"").decode()
    has_settings = hub.backups is not None
    value["backup_voters"] = assignment.voters_with_settings(hub.node)
    value["backups_unassigned"] = assignment.is_unassigned(hub.node, has_settings=has_settings)
    return json_response(value, 200 if value["quorum"] else 503)


@routes.get("/cluster/safety", allow=READ)
@Spec(query={"wait": str | None})
async def safety(call: Call) -> StreamResponse:
    """Check whether a voter can be stopped or removed. Allow `wait` seconds for replication."""
    return json_response(await cluster_safety.check(call.hub, cluster_requests.wait_of(call) or 0))


@routes.get("/cluster/clocks", allow=READ)
async def clocks(call: Call) -> StreamResponse:
    """Return each member's clock offset in seconds: positive if ahead, null if unreachable."""
    return json_response(await call.hub.clocks.measure_offsets() if call.hub.clocks else {})


@routes.post("/cluster/join", allow=LOCAL)
@Spec(body={"target": str, "discard": str | None, "replica": bool})
async def join(call: Call) -> StreamResponse:
    """Join the cluster of `target`. `discard` must name this node to allow deleting its data."""
    return json_response(
        await cluster_members.join(
            call.hub,
            operator_origin(call),
            call.body.get("target"),
            call.body.get("discard"),
            replica=parameters.flag(call, "replica"),
        )
    )


@routes.post("/cluster/leave", allow=WRITE)
@CHANGE
async def leave(call: Call) -> StreamResponse:
    """Copy this node's objects to the other voters, and leave the cluster.

    With `wait` (seconds), an unfinished copy returns 202 and `pending_objects`: repeat the request
    with the returned `sources`. `skip_copy` accepts the loss of objects.
    """
    return await _change(call, "leave", call.hub.node.settings.name)


@routes.post("/cluster/init", allow=LOCAL)
async def init(call: Call) -> StreamResponse:
    """Start a former member or an unjoined node as a new hub."""
    return json_response(cluster_members.start_new_hub(call.hub))


@routes.post("/cluster/drain", allow=WRITE)
@Spec(audit=True)
async def drain(call: Call) -> StreamResponse:
    """Fail the health checks and hand over leadership, but keep serving."""
    return json_response(await cluster_members.set_drained(call.hub, drained=True))


@routes.post("/cluster/undrain", allow=WRITE)
@Spec(audit=True)
async def undrain(call: Call) -> StreamResponse:
    """Pass the health checks again."""
    return json_response(await cluster_members.set_drained(call.hub, drained=False))


@routes.get("/tasks", allow=READ)
async def tasks(call: Call) -> StreamResponse:
    """The status of this node's background tasks."""
    return json_response(task_status.report(call.hub.tasks))


@routes.post("/cluster/members/{name}/remove", allow=WRITE)
@CHANGE
async def remove(call: Call) -> StreamResponse:
    """Remove another member. The parameters are those of `/cluster/leave`."""
    return await _change(call, "remove", call.path["name"])


@routes.post("/cluster/members/{name}/promote", allow=WRITE)
@CHANGE
async def promote(call: Call) -> StreamResponse:
    """Make a read replica a voter. Repeat the request until `pending_objects` is 0."""
    return await _change(call, "promote", call.path["name"])


@routes.post("/cluster/members/{name}/demote", allow=WRITE)
@CHANGE
async def demote(call: Call) -> StreamResponse:
    """Make a voter a read replica. Repeat the request until `pending_objects` is 0."""
    return await _change(call, "demote", call.path["name"])


@routes.post("/cluster/transfer", allow=WRITE)
@Spec(body={"to": str | None}, audit=True)
async def transfer(call: Call) -> StreamResponse:
    """Transfer leadership to the member `to`, or to the most up-to-date one."""
    to = call.body.get("to")
    if to is not None and not isinstance(to, str):
        raise Invalid({"to": "must be the name of a member"})
    try:
        return json_response(await cluster_members.transfer(call.hub, to))
    except NotJoined as error:
        raise Unavailable(f"leadership was not transferred: {error}") from error


@routes.post("/cluster/snapshot", allow=WRITE)
@Spec(audit=True)
async def snapshot(call: Call) -> StreamResponse:
    """Write a snapshot of the tables now."""
    folder = await call.hub.node.snapshot()
    return json_response({"folder": str(folder)})
