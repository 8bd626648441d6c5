"""Operational endpoints: health checks, metrics and cluster membership."""

from __future__ import annotations

import msgspec
from aiohttp.web import Response, StreamResponse

from cluster import ClusterError
from hexhub.actions.cluster_membership import cluster_members
from hexhub.actions.node_status import health_checks
from hexhub.domain.accounts import permissions
from hexhub.domain.core.actors import Actor
from hexhub.errors import Forbidden, HubError, SsoRequired, Unauthenticated
from hexhub.formats.network import ip_addresses
from hexhub.formats.network.admin_requests import NODE_HEADER
from hexhub.http import auth, forwarding, otp, parameters, responses
from hexhub.http.call import Call
from hexhub.http.routes import Access, Handler, Routes
from hexhub.monitoring.metrics.page import CONTENT_TYPE
from hexhub.sites.shared.accounts import admin_networks
from hexhub.sites.shared.administration import cluster_requests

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
    return _json(*await health_checks.live())


@routes.get("/health/read", allow=ANYONE)
async def read(call: Call) -> StreamResponse:
    """Read health check: return 200 if this node serves reads, or else 503.

    With `max_stale`, the node's data must be at most that many seconds old. On a read replica,
    the default is HEXHUB_REPLICA_MAX_STALE.
    """
    return _json(*await health_checks.read(call.hub, call.query.get("max_stale")))


@routes.get("/health/ready", allow=ANYONE)
async def ready(call: Call) -> StreamResponse:
    """Readiness check: this node accepts writes."""
    return _json(*await health_checks.ready(call.hub))


@routes.get("/health", allow=ANYONE)
async def health(call: Call) -> StreamResponse:
    """Return the health of each component."""
    return _json(*await health_checks.components(call.hub))


@routes.get("/api/cluster/status", allow=ANYONE)
async def cluster_status(call: Call) -> StreamResponse:
    """Return the cluster status. Only administrators see addresses, versions and disk usage."""
    insider = await _is_administrator(call)
    hub = call.hub
    value = cluster_members.state(hub.node, hub.state.current, hub.storage.behind, insider=insider)
    value |= hub.findings.service().as_json()
    return _json(value, 200 if value["quorum"] and hub.state.is_active else 503)


@routes.post("/api/cluster/join", allow=ADMINISTRATOR)
async def join(call: Call) -> StreamResponse:
    """Join the cluster of `target`. `discard` names this node to confirm deleting its data."""
    await _require_administrator(call)
    if (name := _other_node(call)) is not None:
        return await forwarding.forward(call, name)
    return _json(
        await cluster_members.join(
            call.hub,
            call.origin,
            call.parameter("target"),
            call.parameter("discard"),
            replica=parameters.flag(call, "replica"),
        )
    )


@routes.post("/api/cluster/leave", allow=ADMINISTRATOR)
async def leave(call: Call) -> StreamResponse:
    """Remove this node, or the member in the `Hexhub-Node` header, from its cluster."""
    await _require_administrator(call)
    if (name := _other_node(call)) is not None:
        return await forwarding.forward(call, name)
    me = call.hub.node.settings.name
    return _json(*await cluster_requests.run(call, call.origin, "leave", me))


def _other_node(call: Call) -> str | None:
    """Return the member that the request names, unless it is this node."""
    name = call.request.headers.get(NODE_HEADER)
    return None if name == call.hub.node.settings.name else name


async def _require_administrator(call: Call) -> None:
    """Raises Unauthenticated or Forbidden for anyone but an administrator's own key."""
    admin_networks.require_allowed(call)
    await call.hub.store.barrier()
    actor = call.actor = await auth.authenticate(call)
    permissions.require_credentials(actor)
    if not (actor.user and actor.user.admin):
        raise Forbidden("only an administrator may change the cluster")
    if not permissions.allows(actor, "admin", None):
        permissions.require_write(actor, None)
    otp.check_write(call)


async def _is_administrator(call: Call) -> bool:
    try:
        return _is_admin_reader(await auth.authenticate(call))
    except (Unauthenticated, SsoRequired):
        return False


def _is_admin_reader(actor: Actor) -> bool:
    """Whether the actor is an administrator with API read permission."""
    administers = actor.user is not None and actor.user.admin
    return administers and permissions.allows(actor, "api", "read")


async def _is_scraper(call: Call) -> bool:
    """Whether the request has an administrator's key or token.

    Passwords are ignored, because a reverse proxy may forward the scraper's proxy password. The
    leader is not consulted, so that a partitioned node still serves its metrics.
    Raises SsoRequired if the metrics need a key.
    """
    try:
        return _is_admin_reader(await auth.repository_actor(call))
    except Unauthenticated:
        return False
    except SsoRequired:
        if call.hub.access_settings.metrics == "token":
            raise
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
    # A remote client inside BEHIND_PROXY can claim a loopback address, so the peer counts too.
    addresses = map(ip_addresses.parse, (call.ip, call.request.remote or ""))
    unnamed_proxy = not call.hub.limits.proxies and any(
        name in call.request.headers for name in ("X-Forwarded-For", "Forwarded", "Via")
    )
    return all(each is not None and each.is_loopback for each in addresses) and not unnamed_proxy


@routes.get("/metrics", allow=ANYONE)
async def show_metrics(call: Call) -> StreamResponse:
    """Return Prometheus metrics. Those about private packages require an administrator."""
    insider = await _is_scraper(call)
    _require_scraper(call, insider=insider)
    metrics = call.metrics
    metrics.node.hub = call.hub
    metrics.mirror.mirror = call.hub.mirror
    metrics.mirror.named = call.hub.upstreams
    await metrics.collect()
    return Response(body=metrics.render(everything=insider), headers={"Content-Type": CONTENT_TYPE})
