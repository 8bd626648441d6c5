"""Decides where and how an authorized admin API request runs: here, on a member, or as a job."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.errors import NodeRequired
from hexhub.formats.network.admin_requests import (
    KEY_HEADER,
    NODE_HEADER,
    PREFER_HEADER,
    RESPOND_ASYNC,
    Scope,
)
from hexhub.http import forwarding
from hexhub.http.call import Call
from hexhub.http.routes import Handler
from hexhub.sites.operator.framework import command_jobs
from hexhub.sites.operator.framework.specs import spec_of
from hexhub.sites.operator.maintenance import cluster
from hexhub.storage.backends import layers_of


async def execute(call: Call, handler: Handler) -> StreamResponse:
    """Run `handler` on the requested node. Raises NodeRequired, and the errors of `forward`."""
    node, headers = call.hub.node, call.request.headers
    target = headers.get(NODE_HEADER, _substitute(call))
    if target is not None and target != node.settings.name:
        return await forwarding.forward(call, target)
    behavior = spec_of(call.route.handler)
    if behavior.scope is not Scope.CLUSTER and len(members := node.members()) > 1:
        if target is None and _changes_one_node(call, behavior.scope):
            names = ", ".join(sorted(f"{each.name} ({each.role})" for each in members))
            raise NodeRequired(
                f"this command acts on one node: select it with --node NAME (the {NODE_HEADER} "
                f"header). The nodes are {names}"
            )
        call.headers[NODE_HEADER] = node.settings.name
    if behavior.job and headers.get(KEY_HEADER) and (not behavior.opt_in or _prefers_job(call)):
        return await command_jobs.run(call, behavior, handler)
    return await handler(call)


def _prefers_job(call: Call) -> bool:
    preferences = ",".join(call.request.headers.getall(PREFER_HEADER, ())).lower().split(",")
    return RESPOND_ASYNC in map(str.strip, preferences)


def _substitute(call: Call) -> str | None:
    """Return another voter if the load balancer chose the member that the request removes."""
    node, own_name = call.hub.node, call.hub.node.settings.name
    if call.route.handler is not cluster.remove or call.path["name"] != own_name:
        return None
    voters = (each.name for each in node.status().members if each.reachable and not each.replica)
    return next((name for name in voters if name != own_name), None)


def _changes_one_node(call: Call, scope: Scope) -> bool:
    if scope is Scope.STORAGE:
        return layers_of(call.hub.storage).peers is not None
    if scope is Scope.BACKUPS:
        return call.hub.backups is not None and not call.hub.backups.in_bucket
    return scope is Scope.NODE
