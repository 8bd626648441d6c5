"""Finds evidence that another hub is the live one, before the node listens and while it runs."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from datetime import datetime

import msgspec

from cluster import OtherCluster
from hexhub.backup import copied_tables
from hexhub.config import Config
from hexhub.derived.node_state import Evidence, Kind
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations import copied_hubs, empty_node
from hexhub.errors import HubError
from hexhub.hub import Hub
from hexhub.sites.shared import cluster_members, takeovers
from hexhub.task_runner import Task

INTERVAL_S = 2.0
STARTUP_WAIT_S = 3.0
"""A peer or a bucket that does not respond must not delay a start for long."""


class Report(msgspec.Struct, frozen=True):
    """What a hub states to nodes of other clusters that have its secret."""

    is_in_use: bool = False
    taken_over_at: datetime | None = None


class StateWatcher:
    def __init__(self, hub: Hub, config: Config) -> None:
        self._hub = hub
        self._state = hub.state
        self._target = config.cluster_join
        # mDNS and the local checkout also find unrelated hubs.
        self._has_listed_peers = config.cluster_discovery_type != "mdns"
        self._is_started = False
        hub.node.report = self._report

    def _report(self) -> bytes:
        with self._hub.store.view() as view:
            is_in_use = self._state.is_active and not empty_node.is_blank(view)
            taken_over_at = copied_hubs.taken_over_at(view, self._state.cluster)
        return msgspec.msgpack.encode(Report(is_in_use, taken_over_at))

    def task(self) -> Task:
        """Return the task that repeats the check, and follows CLUSTER_JOIN."""

        async def step() -> None:
            self._is_started = True
            await self.check()
            await self._join()

        return Task("node_state", step, INTERVAL_S, initial_delay_s=0, while_inactive=True)

    async def check_at_startup(self) -> None:
        """Also read the ownership markers, which other tasks do later."""
        hub = self._hub
        if self._is_empty():
            with suppress(HubError, OSError, TimeoutError):
                async with asyncio.timeout(STARTUP_WAIT_S):
                    await hub.files.collector.ownership.refresh()
                    if hub.backups is not None:
                        await hub.backups.read_ownership(hub.backup_source())
        await self.check()

    async def check(self) -> None:
        """Record new evidence, or that the recorded one no longer holds."""
        state, node = self._state, self._hub.node
        # An old voter that reaches a successor first takes its response for a removal.
        if node.suspended or (node.former_member and not node.removed):
            return
        if state.evidence is not None and not self._has_ended(state.evidence):
            if state.evidence.kind != "successor" and (told := self._told_to_join()):
                state.record(told)
            return
        found = await self._find_successor() or await self._find_existing_hub()
        if self._hub.reopen.is_set():
            return
        was_unjoined = state.evidence is not None and not node.superseded
        state.record(found)
        if was_unjoined and found is None and self._is_started:
            self._hub.reopen.set()  # a new hub creates its first administrator at startup
        if found is not None and found.kind == "successor":
            await self._hub.files.collector.ownership.unregister_writer()

    def _has_ended(self, evidence: Evidence) -> bool:
        """A peer that stops responding is still a hub, so that evidence does not end."""
        match evidence.kind:
            case "successor":
                return self._state.is_overruled(evidence.taken_over_at or self._hub.now())
            case "setting":
                return evidence.subject != self._target
            case "location":
                statuses = takeovers.locations(self._hub).values()
                return all(each.state not in ("foreign", "unknown") for each in statuses)
        return False

    def _evidence(self, kind: Kind, subject: str, at: datetime | None = None) -> Evidence:
        return Evidence(kind=kind, cluster=self._state.cluster, subject=subject, taken_over_at=at)

    async def _find_successor(self) -> Evidence | None:
        """Lineage and a takeover are not enough: a staging hub can have both."""
        for other in await self._hub.node.find_successors(STARTUP_WAIT_S):
            at = _decode(other).taken_over_at
            if at is not None and not self._state.is_overruled(at):
                return self._evidence("successor", str(other.peer), at)
        return None

    def _is_empty(self) -> bool:
        """With CLUSTERING_ENABLED, a single member is only the first of a cluster that is forming."""
        node = self._hub.node
        if node.settings.clustering or node.former_member or len(node.members()) > 1:
            return False
        with self._hub.store.view() as view:
            is_unused = empty_node.is_unused(view)
        return is_unused and not (copied_tables.is_copy(node) or self._state.is_separate_hub)

    def _told_to_join(self) -> Evidence | None:
        if self._target is None or not self._is_empty():
            return None
        return self._evidence("setting", self._target)

    async def _find_existing_hub(self) -> Evidence | None:
        if told := self._told_to_join():
            return told
        if not self._is_empty():
            return None
        if self._has_listed_peers:
            for other in await self._hub.node.find_other_clusters(STARTUP_WAIT_S):
                if (other.members > 1 or _decode(other).is_in_use) and self._is_empty():
                    return self._evidence("peer", str(other.peer))
        for location, status in takeovers.locations(self._hub).items():
            if status.state == "foreign" and status.needs_restore and self._is_empty():
                return self._evidence("location", location)
        return None

    async def _join(self) -> None:
        evidence = self._state.evidence
        if evidence is None or evidence.kind != "setting" or self._hub.reopen.is_set():
            return
        if evidence.subject.partition("@")[0] == self._hub.node.settings.name:
            self._state.join_error = "that is this node, whose volume may have been lost"
            return
        if not self._is_empty():
            self._state.join_error = "it has data by now, which only `hexhub cluster join` discards"
            return
        try:
            await cluster_members.join(self._hub, OPERATOR, evidence.subject, None)
        except HubError as error:
            self._state.join_error = str(error)
            raise


def _decode(other: OtherCluster) -> Report:
    """A release before 0.5.0 sends no report."""
    try:
        return msgspec.msgpack.decode(other.report, type=Report)
    except msgspec.DecodeError:
        return Report()
