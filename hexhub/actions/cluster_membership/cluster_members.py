"""Cluster status and node operations, shared by the API, CLI and web UI."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress

import structlog

from cluster import ClusterError, Member, Node, Status
from hexhub.actions.cluster_membership import cluster_join_audit
from hexhub.derived.node_state import State
from hexhub.domain.core import audit
from hexhub.errors import Invalid, NotFound, StateConflict, Unavailable
from hexhub.formats.text.plurals import pluralize
from hexhub.health import membership
from hexhub.health.reports import STORAGE, WRITE
from hexhub.hub import Hub
from hexhub.schema import empty_node
from hexhub.storage.copying.backfill import Backlog

RENAME_ADVICE = "set a different NODE_NAME on each node, and restart it"


def state(
    node: Node,
    own: State,
    behind: int,
    *,
    insider: bool,
    backlogs: Mapping[str, Backlog] | None = None,
) -> dict[str, object]:
    """Return this node's view of the cluster. `insider` adds addresses, versions and disk use."""
    seen = node.status()
    members = [_member(member, insider=insider) for member in seen.members]
    if backlogs is not None:
        for member, shown in zip(seen.members, members, strict=True):
            backlog = backlogs.get(member.name, Backlog())
            shown |= {"missing_objects": backlog.missing, "on_demand": backlog.on_demand}
    value: dict[str, object] = {
        "node": seen.node,
        "cluster": seen.cluster,
        "state": own.name,
        "role": seen.role,
        "replica": seen.replica,
        "stale_seconds": None if seen.staleness is None else round(seen.staleness, 1),
        "leader": seen.leader,
        "term": seen.term,
        "quorum": seen.quorum,
        "applied": seen.applied,
        "commit": seen.commit,
        "members": members,
        "pending_objects": behind,
    }
    if insider:
        value |= {
            "version": seen.version,
            "disk_free": seen.disk_free,
            "removed": seen.removed,
            "former_member": membership.has_departed(node),
            "state_reason": own.reason,
            "next_step": own.next_step,
            "drained": node.drained,
            "schema": node.store.schema_number,
            "waiting_for": waiting_reason(seen),
            "refused": seen.refused,
            "suspended": seen.suspended,
            "duplicates": seen.duplicates,
            "conflicts": seen.conflicts,
            "rejoin_refusal": node.rejoin_refusal,
            "set_aside": node.set_aside(),
        }
    return value


def out_of_service(hub: Hub) -> str | None:
    """Why a load balancer must not use this node, whatever its health; None if it may."""
    if not hub.state.serves_reads:
        return hub.state.current.summary
    if hub.node.rejoin_refusal:
        return "this replica cannot rejoin its cluster; see hexhub cluster status"
    if hub.node.waits_for and not hub.node.raft.standing:
        return "the leader has not added this node; see hexhub cluster status"
    if hub.stopping.is_set():
        return "stopping"
    return "drained" if hub.node.drained or hub.leaving.locked() else None


def list_voters_in_service(hub: Hub) -> list[str]:
    """Return the reachable voters that are not known to fail downloads."""
    serving = {
        name for name, each in hub.findings.readiness().items() if not (each and each.download)
    }
    return sorted(each.name for each in hub.node.voters() if each.name in serving)


def is_stale_replica(hub: Hub) -> bool:
    """Whether this node is a read replica that exceeds HEXHUB_REPLICA_MAX_STALE."""
    limit = hub.replica_max_stale_s
    return limit > 0 and hub.node.replica and not hub.node.in_sync_within(limit)


def waiting_reason(seen: Status) -> str:
    """Describe what an unclustered node is waiting for, and how to start it standalone."""
    if seen.duplicate_name:
        return f"{seen.waits_for}; {RENAME_ADVICE}"
    if not seen.lacks:
        return seen.waits_for
    more = pluralize(seen.lacks, "more node")
    return f"{more}; set HEXHUB_CLUSTER_EXPECT=1 to run a single node"


def describe_rejected_peers(seen: Status) -> str:
    """Summarize rejected peer connections without revealing addresses or reasons."""
    return f"rejected peer connections: {len(seen.refused)}; see hexhub cluster status"


def _member(member: Member, *, insider: bool) -> dict[str, object]:
    value: dict[str, object] = {
        "name": member.name,
        "role": member.role,
        "replica": member.replica,
        "reachable": member.reachable,
        "applied": member.applied,
        "lag": member.lag,
    }
    if insider:
        value |= {"address": member.address, "version": member.version}
    return value


async def join(
    hub: Hub, origin: audit.Origin, target: object, discard: object, *, replica: bool = False
) -> dict[str, object]:
    """Discard this node's state and join the cluster at `name@host[:port]`.

    Raises StateConflict if that would delete user data, unless `discard` is this node's name.
    """
    me = hub.node.settings.name
    if not isinstance(target, str):
        raise Invalid({"target": "must be name@host or name@host:port"})
    if discard is not None and discard != me:
        raise Invalid({"discard": f"this node is {me}, and only its data can be discarded here"})
    with hub.store.view() as view:
        is_blank = empty_node.may_join_unconfirmed(view)
    if not is_blank and discard != me:
        raise StateConflict(
            f"{me} holds accounts, keys, organizations or packages, and joining deletes them: "
            f"repeat with --force --discard {me} to confirm"
        )
    async with hub.state.joining:
        if hub.reopen.is_set():
            raise Unavailable(f"{me} is already replacing its data: see `hexhub cluster status`")
        return await _join(hub, origin, target, replica=replica, is_blank=is_blank)


async def _join(
    hub: Hub, origin: audit.Origin, target: str, *, replica: bool, is_blank: bool
) -> dict[str, object]:
    me, peer = hub.node.settings.name, await hub.find_peer(target)
    if peer.name == me:
        raise StateConflict(f"{me} is this node: node names must be unique within a cluster")
    try:
        await hub.node.join(peer, replica=replica or None)
    except (OSError, TimeoutError) as error:
        raise Unavailable(f"{peer} is unreachable: {error or 'timed out'}") from error
    except ClusterError as error:
        raise StateConflict(str(error)) from error
    cluster_continues = membership.was_removed(hub.node) or hub.state.is_superseded
    if not cluster_continues:
        with suppress(OSError):  # garbage collection then stays disabled until a claim
            await hub.files.collector.ownership.dissolve()
    try:
        await cluster_join_audit.save(hub, origin)
    except OSError as error:  # the data is already copied, and the next start adopts it
        structlog.get_logger().error("cannot store the audit record", reason=str(error))
    log = structlog.get_logger()
    (log.info if is_blank else log.warning)(
        "joined a cluster", target=str(peer), was_blank=is_blank
    )
    hub.reopen.set()
    return {"joined": str(peer)}


def start_new_hub(hub: Hub) -> dict[str, object]:
    """Return a former member or an unjoined node to service as a separate hub.

    Raises StateConflict.
    """
    try:
        if membership.has_departed(hub.node) or hub.state.current.name != "unjoined":
            hub.node.start_new_cluster()
        hub.state.start_separate_hub()
    except ClusterError as error:
        raise StateConflict(str(error)) from error
    except OSError as error:
        raise Unavailable(f"cannot write to the data directory: {error.strerror}") from error
    structlog.get_logger().warning("node started as a new hub")
    hub.reopen.set()
    return {"node": hub.node.settings.name}


async def set_drained(hub: Hub, *, drained: bool) -> dict[str, object]:
    """Take this node out of the load balancer, or put it back."""
    try:
        await (hub.node.drain() if drained else hub.node.undrain())
    except OSError as error:
        raise Unavailable(f"cannot write to the data directory: {error.strerror}") from error
    structlog.get_logger().info("node drained" if drained else "node undrained")
    await hub.checks.announce_drain()
    value = {"node": hub.node.settings.name, "drained": drained, "leader": hub.node.status().leader}
    if drained and not hub.node.replica and not list_voters_in_service(hub):
        warning = (
            "no voter is in service, so clients can fail until you run `hexhub cluster undrain`"
        )
        return {**value, "warnings": [warning]}
    return {**value}


async def transfer(hub: Hub, to: str | None) -> dict[str, object]:
    """Transfer leadership to another member. Raises NotFound."""
    if to is not None and to not in [member.name for member in hub.node.status().members]:
        raise NotFound(f"no cluster member named {to}")
    if to is not None and to not in [member.name for member in hub.node.voters()]:
        raise StateConflict(f"{to} is a read replica and cannot lead: promote it first")
    if any(member.name == to and not member.reachable for member in hub.node.voters()):
        raise Unavailable(f"{to} is unreachable and cannot lead: start it, or name another voter")
    # Such a member would win the election, and hand the leadership over again.
    vitals = hub.findings.vitals()
    if to in vitals and vitals[to].is_drained and list_voters_in_service(hub):
        raise StateConflict(f"{to} is drained and cannot lead: undrain it, or name another voter")
    if to in hub.health.verdict.avoided(WRITE, STORAGE):
        raise StateConflict(f"{to} fails a check and cannot lead: see `hexhub status`")
    await hub.node.transfer(to)
    return {"leader": hub.node.status().leader}
