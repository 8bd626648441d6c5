"""Operational endpoints: health checks, metrics and cluster membership."""

from __future__ import annotations

import re

import msgspec
from aiohttp.web import Response, StreamResponse

from cluster import ClusterError
from hexhub.domain.accounts import permissions
from hexhub.domain.core.actors import Actor
from hexhub.domain.rules import upstream_names
from hexhub.errors import BadRequest, Forbidden, HubError, Unauthenticated
from hexhub.formats import ip_addresses
from hexhub.http import auth, otp, responses
from hexhub.http.call import Call
from hexhub.http.routes import Access, Handler, Routes
from hexhub.hub import Hub
from hexhub.metrics.page import CONTENT_TYPE, Metrics
from hexhub.sites.shared import admin_networks, cluster_members

ANYONE = Access("anyone")
ADMINISTRATOR = Access("an administrator", credentials=True, permission="write")


async def _ops(call: Call, handler: Handler) -> StreamResponse:
    try:
        response = await handler(call)
    except (HubError, ClusterError) as error:
        response = responses.error_object(call, error, "json")
    response.headers["Cache-Control"] = "no-store"
    return response


routes = Routes(_ops)


def _json(value: object, status: int = 200) -> Response:
    return Response(status=status, body=msgspec.json.encode(value), content_type="application/json")


@routes.get("/status", allow=ANYONE)
async def status(call: Call) -> StreamResponse:
    """Return an empty 200, as hex.pm does."""
    return Response(status=200)


@routes.get("/health/live", allow=ANYONE)
async def live(call: Call) -> StreamResponse:
    """Liveness check: the process is responding."""
    return _json({"status": "ok"})


@routes.get("/health/read", allow=ANYONE)
async def read(call: Call) -> StreamResponse:
    """Read health check: return 200 if this node serves reads, or else 503.

    With `max_stale`, the node's data must be at most that many seconds old.
    """
    reason = cluster_members.out_of_service(call.hub)
    if (max_stale := call.query.get("max_stale")) is not None:
        if not re.fullmatch(r"[0-9]{1,9}", max_stale):
            raise BadRequest("max_stale must be a whole number of seconds")
        if not call.hub.node.in_sync_within(int(max_stale)):
            reason = reason or "stale"
    with call.hub.store.view() as view:
        applied = view.applied
    return _json({"status": reason or "ok", "applied": applied}, 503 if reason else 200)


@routes.get("/health/ready", allow=ANYONE)
async def ready(call: Call) -> StreamResponse:
    """Readiness check: this node accepts writes."""
    missing = await _not_ready_reason(call.hub)
    return _json({"status": missing or "ok"}, 503 if missing else 200)


async def _not_ready_reason(hub: Hub) -> str | None:
    """Return the reason why this node cannot accept writes, or None."""
    if reason := cluster_members.out_of_service(hub):
        return reason
    state = hub.node.status()
    if state.disk_read_only:
        return "disk read-only"
    if not state.quorum:
        return "no quorum"
    if state.disk_free < hub.node.settings.disk_reserve:
        return "disk full"
    if not await hub.storage.writable():
        return "storage cannot be written"
    return None


def _upstream(hub: Hub) -> dict[str, object]:
    """Return the upstream's health, which does not affect the node's status."""
    if hub.mirror is None:
        return {}
    circuit, settings = hub.mirror.upstream.circuit.state, hub.mirror.upstream.settings
    with hub.store.view() as view:
        clashes = len(upstream_names.list_conflicts(view))
    return {
        "upstream": {
            "ok": circuit == "closed" and not clashes and not settings.key_unknown,
            "circuit": circuit,
            "offline": settings.offline,
            **({"key_unknown": True} if settings.key_unknown else {}),
            "name_clashes": clashes,
        }
    }


@routes.get("/health", allow=ANYONE)
async def health(call: Call) -> StreamResponse:
    """Return the health of each component."""
    state = call.hub.node.status()
    missing = await _not_ready_reason(call.hub)
    writable = await call.hub.storage.writable()
    room = state.disk_free >= call.hub.node.settings.disk_reserve and not state.disk_read_only
    return _json(
        {
            "status": "degraded" if missing else "ok",
            "node": state.node,
            **({"reason": missing} if missing else {}),
            "parts": {
                "cluster": {
                    "ok": state.quorum and not call.hub.node.former_member,
                    "role": state.role,
                    **(
                        {"refused": cluster_members.describe_rejected_peers(state)}
                        if state.refused
                        else {}
                    ),
                },
                "tables": {"ok": room, "applied": state.applied},
                "storage": {
                    "ok": writable and call.hub.storage.damaged == 0,
                    "writable": writable,
                    "damaged": call.hub.storage.damaged,
                    "missing": call.hub.storage.damage.missing,
                    "ownership": call.hub.files.collector.ownership.status.state,
                    "behind": call.hub.storage.behind,
                },
                **_upstream(call.hub),
            },
        },
        503 if missing else 200,
    )


@routes.get("/api/cluster/status", allow=ANYONE)
async def cluster_status(call: Call) -> StreamResponse:
    """Return the cluster status. Only administrators see addresses, versions and disk usage."""
    insider = await _is_administrator(call)
    value = cluster_members.state(call.hub.node, call.hub.storage.behind, insider=insider)
    return _json(value, 200 if value["quorum"] and not call.hub.node.former_member else 503)


@routes.post("/api/cluster/join", allow=ADMINISTRATOR)
async def join(call: Call) -> StreamResponse:
    """Join the cluster of `target`. `discard` names this node to confirm deleting its data."""
    await _require_administrator(call)
    return _json(
        await cluster_members.join(call.hub, call.parameter("target"), call.parameter("discard"))
    )


@routes.post("/api/cluster/leave", allow=ADMINISTRATOR)
async def leave(call: Call) -> StreamResponse:
    """Remove this node from its cluster."""
    await _require_administrator(call)
    return _json(await cluster_members.leave(call.hub))


async def _require_administrator(call: Call) -> None:
    """Raises Unauthenticated or Forbidden for anyone but an administrator's own key."""
    admin_networks.require_allowed(call)
    await call.hub.store.barrier()
    actor = call.actor = await auth.authenticate(call)
    permissions.require_credentials(actor)
    if not (actor.user and actor.user.admin):
        raise Forbidden("only an administrator may change the cluster")
    permissions.require_write(actor, None)
    otp.check_write(call)


async def _is_administrator(call: Call) -> bool:
    try:
        return _is_admin_reader(await auth.authenticate(call))
    except Unauthenticated:
        return False


def _is_admin_reader(actor: Actor) -> bool:
    """Whether the actor is an administrator with API read permission."""
    administers = actor.user is not None and actor.user.admin
    return administers and permissions.allows(actor, "api", "read")


async def _is_scraper(call: Call) -> bool:
    """Whether the request has an administrator's key or token.

    Passwords are ignored, because a reverse proxy may forward the scraper's proxy password. The
    leader is not consulted, so that a partitioned node still serves its metrics.
    """
    try:
        return _is_admin_reader(await auth.repository_actor(call))
    except Unauthenticated:
        return False


def _require_scraper(call: Call, *, insider: bool) -> None:
    """Enforce HEXHUB_METRICS. Raises Unauthenticated or Forbidden."""
    who = call.hub.access_settings.metrics
    if who == "token" and not insider:
        raise Unauthenticated(
            "HEXHUB_METRICS=token: send an administrator's API key", 'Bearer realm="hexhub"'
        )
    if who == "loopback" and not _is_local_request(call):
        raise Forbidden("HEXHUB_METRICS=loopback: only this machine may read the metrics")


def _is_local_request(call: Call) -> bool:
    """Whether the request originated on this machine, rather than passing a local proxy."""
    address = ip_addresses.parse(call.ip)
    unnamed_proxy = not call.hub.limits.proxies and any(
        name in call.request.headers for name in ("X-Forwarded-For", "Forwarded", "Via")
    )
    return address is not None and address.is_loopback and not unnamed_proxy


def metrics_routes(metrics: Metrics) -> Routes:
    """Build the `/metrics` route."""
    found = Routes(_ops)

    @found.get("/metrics", allow=ANYONE)
    async def show(call: Call) -> StreamResponse:
        """Return Prometheus metrics. Those about private packages require an administrator."""
        insider = await _is_scraper(call)
        _require_scraper(call, insider=insider)
        metrics.node.hub = call.hub
        metrics.mirror.mirror = call.hub.mirror
        await metrics.collect()
        return Response(
            body=metrics.render(everything=insider), headers={"Content-Type": CONTENT_TYPE}
        )

    return found
