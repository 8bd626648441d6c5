"""Handles requests while a node waits to form or join a cluster."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import TYPE_CHECKING

import msgspec
from aiohttp.web import BaseRequest, Response

from hexhub.actions.cluster_membership import cluster_members
from hexhub.clock import utc_now
from hexhub.derived.node_state import FORMING
from hexhub.health import service_state
from hexhub.http import client_workarounds, responses, routes
from hexhub.runtime.retry_after import RetryAfter

if TYPE_CHECKING:
    from cluster import Node


class NotReadyHandler:
    """Returns 503 for everything except liveness checks until the database is ready."""

    def __init__(self, node: Node, *, insider: bool, now: Callable[[], datetime] = utc_now) -> None:
        self._node = node
        self._now = now
        self._insider = insider
        self._retry_after = RetryAfter()

    async def __call__(self, request: BaseRequest) -> Response:
        response = self._respond(request)
        response.force_close()  # the next request may belong to the server that replaces this one
        return response

    def _respond(self, request: BaseRequest) -> Response:
        try:
            path = "/" + "/".join(routes.segments(request.raw_path))
        except Exception:  # a malformed path gets the same 503
            path = ""
        if path in ("/status", "/health/live"):
            return Response(status=200, headers={"Cache-Control": "no-store"})
        if path in ("/cluster", "/api/cluster/status"):
            # Like `storage.behind`, the number of missing objects is 1 while it is unknown.
            value = cluster_members.state(self._node, FORMING, 1, insider=self._insider)
            # Callers that wait for a quorum send a command next, which this server cannot run.
            value["quorum"] = False
            own = service_state.Readiness(download=FORMING.summary, publish=FORMING.summary)
            members = {self._node.settings.name: own}
            value |= service_state.decide(members, has_quorum=False).as_json()
        else:
            seen = self._node.status()
            message = "this node is not part of a cluster yet; retry or use another node"
            if self._insider and path == "/cluster/join":
                message = "this node joins its cluster automatically; see hexhub cluster status"
            if seen.lacks or (self._insider and seen.waits_for and not seen.duplicate_name):
                message += f"; waiting for {cluster_members.waiting_reason(seen)}"
            if seen.duplicate_name:  # without the addresses, which are for operators
                message += f"; several nodes have the same name; {cluster_members.RENAME_ADVICE}"
            if seen.refused:
                message += f"; {cluster_members.describe_rejected_peers(seen)}"
            value = {"status": 503, "message": message}
        seconds = self._retry_after.seconds("waiting", responses.RETRY_AFTER_S, self._now())
        retry = client_workarounds.retry_after_header(
            request.headers.get("User-Agent", ""), seconds
        )
        return Response(
            status=503,
            body=msgspec.json.encode(value),
            content_type="application/json",
            headers={"Cache-Control": "no-store"} | retry,
        )
