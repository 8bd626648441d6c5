"""Supplies a node's checks with the results of the functions behind its operator routes."""

from __future__ import annotations

import asyncio
from typing import Any

import msgspec

from cluster import Change
from hexhub.actions.cluster_membership import storage_sharing
from hexhub.actions.node_status import health_checks, takeovers
from hexhub.domain.operations import backups
from hexhub.errors import NotFound
from hexhub.health.service_state import Readiness
from hexhub.hub import Hub
from hexhub.monitoring.findings.catalog import CLUSTER, HEALTH, VENDOR_TESTS, Cost, Source
from hexhub.schema import AuditRecord, User
from hexhub.sites import operator
from hexhub.sites.operator.framework.specs import spec_of
from hexhub.sites.operator.maintenance import storage
from hexhub.sites.operator.maintenance.cluster import describe_cluster
from hexhub.sites.operator.mirroring import upstreams


class CheckInputs:
    """Implements `findings.runner.Inputs`."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._readers = {
            route.pattern: read
            for route in operator.routes()
            if (read := spec_of(route.handler).read)
        }
        self._audited_index = 0
        hub.store.subscribe(self._note_change)

    def _note_change(self, change: Change) -> None:
        """Counters and cached files cause no scan. SCIM can mark an account without a record."""
        if change.keys is None or any(record in (AuditRecord, User) for record, _ in change.keys):
            self._audited_index = change.index

    @property
    def is_active(self) -> bool:
        return self._hub.state.is_active

    async def readiness(self) -> Readiness:
        return await health_checks.readiness(self._hub)

    def signal(self, source: Source) -> object:
        hub, reloads = self._hub, self._hub.config_file.reloads
        if source.route == VENDOR_TESTS:
            results = (each.mirror.upstream.results for each in hub.upstreams)
            return sum(each["failed"] + each["wrong"] for each in results)
        if source.route == "/backups" and hub.backups is not None:
            with hub.store.view() as view:
                records = backups.outcomes(view), backups.failed_verifications(view)
                return reloads, records, takeovers.locations(hub)
        if source.route == "/cluster/clocks":
            return [each.name for each in hub.node.members() if each.reachable]
        if source.route == "/mirror/trust":
            failures = (each.signature_failures for each in hub.upstreams.mirrors())
            counts = [(len(each.current()), len(each.lasting())) for each in failures]
            chains = (each.trust for each in hub.upstreams.mirrors())
            lists = [(each.lists and each.lists.identity, bool(each.obstacle)) for each in chains]
            return reloads, self._audited_index, counts, lists
        return reloads, self._audited_index if source.cost is Cost.TABLES else None

    async def read(self, route: str, *, verify: bool) -> Any:
        # The CLI runs the same checks on the responses of a node, so they read JSON values.
        return msgspec.json.decode(msgspec.json.encode(await self._read(route, verify)))

    async def _read(self, route: str, verify: bool) -> object:
        hub = self._hub
        if route == HEALTH:
            body, status = await health_checks.components(hub)
            return {"status": status, "body": body}
        if route == CLUSTER:
            # Only an operator's run waits for the probes, so none is late in another.
            return await describe_cluster(hub) | ({} if verify else {"unchecked_members": []})
        if route == VENDOR_TESTS:
            rows = await self._readers["/upstreams"](hub)
            return await asyncio.gather(*(upstreams.run_test(hub, row["name"]) for row in rows))
        # These two routes first test the storage, which background tasks already do.
        if route == "/storage/status" and not verify:
            return await storage.describe_status(hub)
        if route == "/storage/sharing" and not verify:
            return storage_sharing.report(hub)
        if route == "/backups" and hub.node.replica and not verify:
            raise NotFound("a read replica runs no scheduled backups")
        return await self._readers[route](hub)
