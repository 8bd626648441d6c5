"""The health checks of a node."""

from __future__ import annotations

import re

from hexhub.actions.cluster_membership import cluster_members, storage_sharing
from hexhub.actions.node_status import takeovers
from hexhub.backup.ownership import DESTINATION, is_suspended
from hexhub.domain.rules import upstream_names
from hexhub.errors import BadRequest
from hexhub.health.service_state import Readiness
from hexhub.hub import Hub
from hexhub.storage.backends import layers_of
from hexhub.storage.ownership.rule import RESTORE_ADVICE, describe_empty_hub

NOT_REACHED = "not reachable by other voters"
PERMISSIONS_EXPIRED = "no quorum, so only downloads without a key work"
DISK_FULL_FIX = "free up space: see docs/operations/storage.md#disk-full"

Result = tuple[dict[str, object], int]
"""The response body and status."""


async def live() -> Result:
    """Liveness check: the process is responding."""
    return {"status": "ok"}, 200


async def read(hub: Hub, max_stale: str | None = None) -> Result:
    """Read health check: return 200 if this node serves reads, or else 503.

    With `max_stale`, the node's data must be at most that many seconds old.
    """
    if max_stale is not None and not re.fullmatch(r"[0-9]{1,9}", max_stale):
        raise BadRequest("max_stale must be a whole number of seconds")
    reason = await _no_reads_reason(hub, None if max_stale is None else int(max_stale))
    with hub.store.view() as view:
        applied = view.applied
    return ({"status": reason or "ok", "applied": applied}, 503 if reason else 200)


async def _no_reads_reason(hub: Hub, max_stale: int | None = None) -> str | None:
    reason = cluster_members.out_of_service(hub) or storage_sharing.mismatch(hub)
    if hub.node.integrity.damage or not hub.node.replica:  # a replica has `max_stale`
        reason = reason or _table_problem(hub)
    if max_stale is not None:
        if not hub.node.in_sync_within(max_stale):
            reason = reason or "stale"
    elif cluster_members.is_stale_replica(hub):
        reason = reason or "stale"
    if not hub.node.replica:  # no voter can take over the reads of a replica pool
        reason = reason or hub.health.verdict.unready_reason(hub.health.name)
    disk = storage_sharing.replicated_disk(hub)
    # Kubernetes continues a rollout when this check passes.
    if not reason and disk is not None and await disk.reachability.delays_reads():
        reason = NOT_REACHED
    return reason


async def readiness(hub: Hub) -> Readiness:
    """Return why a download of a stored tarball, and a publish, would fail on this node."""
    download = await _no_reads_reason(hub) or hub.files.integrity.read_problem
    # The read check passes for the public packages, but every private download fails.
    if not download and hub.node.cut_off and not hub.node.allows_stale_reads():
        download = PERMISSIONS_EXPIRED
    return Readiness(download=download or "", publish=await _not_ready_reason(hub) or "")


async def ready(hub: Hub) -> Result:
    """Readiness check: this node accepts writes."""
    missing = await _not_ready_reason(hub)
    return ({"status": missing or "ok"}, 503 if missing else 200)


async def _not_ready_reason(hub: Hub) -> str | None:
    """Return the reason why this node cannot accept writes, or None."""
    if not hub.state.is_active:
        return hub.state.current.summary
    if reason := cluster_members.out_of_service(hub) or _table_problem(hub):
        return reason
    if hub.files.collector.ownership.status.detached:
        return storage_sharing.not_ready_reason(hub) or "storage detached"
    state = hub.node.status()
    if state.disk_read_only:
        return "disk read-only"
    if not state.quorum:
        return "no quorum"
    if state.disk_free < hub.node.settings.disk_reserve:
        return "disk full"
    if not await hub.storage.writable():
        return "storage cannot be written"
    if reason := storage_sharing.not_ready_reason(hub):
        return reason
    disk = storage_sharing.replicated_disk(hub)
    if disk is not None and await disk.reachability.delays_writes():
        return NOT_REACHED
    return hub.health.verdict.unready_reason(hub.health.name)


def _storage_diagnosis(hub: Hub) -> dict[str, str]:
    """Return `cause` and `fix` for a full volume or a failing bucket. They are public."""
    layers = layers_of(hub.storage)
    if layers.directory and layers.directory.is_full():
        return {"cause": "the storage volume is full", "fix": DISK_FULL_FIX}
    diagnosis = layers.bucket.connection.diagnosis if layers.bucket else None
    return diagnosis._asdict() if diagnosis else {}


def _lost_data(hub: Hub) -> dict[str, object]:
    """Report an empty hub that found another hub's data. This does not affect the node's status."""
    if (location := takeovers.location_to_restore(hub)) is None:
        return {}
    return {"data": {"ok": False, "reason": describe_empty_hub(location), "advice": RESTORE_ADVICE}}


def _backups(hub: Hub) -> dict[str, object]:
    """Report a backup destination that this hub may not use. It does not affect the status."""
    if (status := takeovers.locations(hub).get(DESTINATION)) is None:
        return {}
    return {"backups": {"ok": not is_suspended(status), "ownership": status.state}}


def _table_problem(hub: Hub) -> str | None:
    if hub.node.integrity.damage:
        return "tables damaged"
    return "snapshot transfer failed" if hub.node.integrity.transfer_failure else None


def _upstream(hub: Hub) -> dict[str, object]:
    """Return the upstream's health, which does not affect the node's status."""
    if hub.mirror is None:
        return {}
    circuit, settings = hub.mirror.upstream.circuit.state, hub.mirror.upstream.settings
    is_unverifiable = hub.mirror.trust.obstacle is not None and not settings.offline
    with hub.store.view() as view:
        clashes = len(upstream_names.list_conflicts(view))
    return {
        "upstream": {
            "ok": circuit == "closed" and not (clashes or settings.key_unknown or is_unverifiable),
            "circuit": circuit,
            "offline": settings.offline,
            **({"key_unknown": True} if settings.key_unknown else {}),
            **({"unverifiable": True} if is_unverifiable else {}),
            **({"paused": True} if settings.paused else {}),
            "name_clashes": clashes,
        }
    }


async def components(hub: Hub) -> Result:
    """Return the health of each component."""
    state = hub.node.status()
    missing = await _not_ready_reason(hub)
    writable = await hub.storage.writable()
    room = state.disk_free >= hub.node.settings.disk_reserve and not state.disk_read_only
    return (
        {
            "status": "degraded" if missing else "ok",
            "node": state.node,
            **({"reason": missing} if missing else {}),
            "parts": {
                "cluster": {
                    "ok": state.quorum and hub.state.is_active,
                    "state": hub.state.current.name,
                    "role": state.role,
                    **(
                        {"refused": cluster_members.describe_rejected_peers(state)}
                        if state.refused
                        else {}
                    ),
                },
                "tables": {"ok": room and not _table_problem(hub), "applied": state.applied},
                "storage": {
                    "ok": writable and hub.storage.damaged == 0,
                    "writable": writable,
                    **_storage_diagnosis(hub),
                    "damaged": hub.storage.damaged,
                    "missing": hub.storage.damage.missing,
                    "ownership": hub.files.collector.ownership.status.state,
                    "behind": hub.storage.behind,
                    **storage_sharing.health(hub),
                },
                **_backups(hub),
                **_lost_data(hub),
                **_upstream(hub),
            },
        },
        503 if missing else 200,
    )
