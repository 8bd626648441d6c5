"""Supplies a node's checks with the JSON of its own operator routes, without a connection."""

from __future__ import annotations

import asyncio
from typing import Any, cast

import msgspec
from aiohttp.web import Response

from cluster import Change
from hexhub.domain.operations import backups
from hexhub.errors import NotFound
from hexhub.findings.catalog import CLUSTER, VENDOR_TESTS, Cost, Source
from hexhub.http.call import Call
from hexhub.hub import Hub
from hexhub.schema import AuditRecord, User
from hexhub.sites import operator
from hexhub.sites.operator.maintenance import storage
from hexhub.sites.shared.membership import storage_sharing
from hexhub.sites.shared.operations import takeovers

UNUSED = cast(Any, None)
"""The routes of checks read neither the HTTP request nor the metrics."""


class CheckInputs:
    """Implements `findings.runner.Inputs`."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._audited_index = 0
        hub.store.subscribe(self._note_change)

    def _note_change(self, change: Change) -> None:
        """Counters and cached files cause no scan. SCIM can mark an account without a record."""
        if change.keys is None or any(record in (AuditRecord, User) for record, _ in change.keys):
            self._audited_index = change.index

    @property
    def is_active(self) -> bool:
        return self._hub.state.is_active

    def signal(self, source: Source) -> object:
        hub, reloads = self._hub, self._hub.config_file.reloads
        if source.route == VENDOR_TESTS:
            results = (each.mirror.upstream.results for each in hub.upstreams)
            return sum(each["failed"] + each["wrong"] for each in results)
        if source.route == "/backups" and hub.backups is not None:
            with hub.store.view() as view:
                return reloads, backups.outcomes(view), takeovers.locations(hub)
        if source.route == "/cluster/clocks":
            return [each.name for each in hub.node.members() if each.reachable]
        if source.route == "/mirror/trust":
            failures = (each.signature_failures for each in hub.upstreams.mirrors())
            counts = [(len(each.current()), len(each.lasting())) for each in failures]
            return reloads, self._audited_index, counts
        return reloads, self._audited_index if source.cost is Cost.TABLES else None

    async def read(self, route: str, *, verify: bool) -> Any:
        if route == VENDOR_TESTS:
            rows = await self._get("/upstreams")
            return await asyncio.gather(*(self._get(route.format_map(row)) for row in rows))
        if verify:
            return await self._get(route)
        # These two routes first test the storage, which background tasks already do.
        if route == "/storage/status":
            return msgspec.to_builtins(await storage.describe_status(self._hub))
        if route == "/storage/sharing":
            return msgspec.to_builtins(storage_sharing.report(self._hub))
        if route == "/backups" and self._hub.node.replica:
            raise NotFound("a read replica runs no scheduled backups")
        value = await self._get(route)
        # Only an operator's run waits for the probes, so none is late here.
        return value | {"unchecked_members": []} if route == CLUSTER else value

    async def _get(self, path: str) -> Any:
        found = operator.router().find(UNUSED, "GET", path.split("/")[1:])
        assert found is not None
        route, parameters = found
        call = Call(UNUSED, self._hub, UNUSED, self._hub.now(), route, parameters, {}, {})
        response = await route.handler(call)
        assert isinstance(response, Response)
        assert isinstance(response.body, bytes)
        return msgspec.json.decode(response.body)
