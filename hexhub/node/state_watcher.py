"""Finds evidence that another hub is the live one, before the node listens and while it runs.

Other clusters are queried through `Node.report`. Only a successor with a voter's own name and
address supersedes a hub, because a staging hub has the same lineage and secret, and may take over
by mistake. Of two related hubs, the later takeover prevails, so a takeover also undoes one.

A drill may have no route to production, so a restored hub finds a running original through
`storage/ownership/owner_queries.py`. It serves writes until then, so that a real recovery never waits.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from datetime import datetime

import msgspec
import structlog

from cluster import ClusterError, OtherCluster
from hexhub.actions.cluster_membership import cluster_members
from hexhub.actions.node_status import takeovers
from hexhub.backup import copied_tables
from hexhub.config import Config
from hexhub.config.values import member_list
from hexhub.derived.node_state import Evidence, Kind
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations import copied_hubs
from hexhub.errors import HubError
from hexhub.hub import Hub
from hexhub.node.peer_discovery import PeerDiscovery
from hexhub.runtime.task_runner import Task
from hexhub.schema import empty_node

INTERVAL_S = 2.0
STARTUP_WAIT_S = 3.0
"""A peer or a bucket that does not respond must not delay a start for long."""
ORIGINAL_INTERVAL_S = 10.0
"""The interval of the search for a running original, once its response is overdue."""


class HubAnnouncement(msgspec.Struct, frozen=True):
    """The state that a hub announces to nodes of other clusters that have its secret."""

    is_in_use: bool = False
    taken_over_at: datetime | None = None


class StateWatcher:
    def __init__(self, hub: Hub, config: Config) -> None:
        self._hub = hub
        self._state = hub.state
        self._target = config.cluster_join
        self._peers = PeerDiscovery(config)
        # mDNS and the local checkout also find unrelated hubs.
        self._has_listed_peers = config.cluster_discovery_type != "mdns"
        self._is_started = False
        self._first_query_at: float | None = None
        self._next_query_at = 0.0
        self._is_replica = config.cluster_role == "replica"
        hub.node.report = self._report

    def _report(self) -> bytes:
        with self._hub.store.view() as view:
            is_hub = self._state.is_active or self._state.is_unmigrated
            is_in_use = is_hub and not empty_node.may_join_unconfirmed(view)
            taken_over_at = copied_hubs.taken_over_at(view, self._state.cluster)
        return msgspec.msgpack.encode(HubAnnouncement(is_in_use, taken_over_at))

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
        if self._is_unused():
            self._state.unchecked_locations = set(takeovers.locations(hub))
        may_be_replaced = any(each.replica for each in hub.node.members()) and not hub.node.replica
        is_copy = self._state.is_copy or copied_tables.awaits_takeover(hub.node)
        if self._state.unchecked_locations or may_be_replaced or is_copy:
            with suppress(HubError, OSError, TimeoutError):
                async with asyncio.timeout(STARTUP_WAIT_S):
                    await hub.files.collector.ownership.refresh()
                    if hub.backups is not None:
                        await hub.backups.read_ownership(hub.backup_source())
        await self.check()
        hub.node.provisional = False

    async def check(self) -> None:
        """Record new evidence, or that the recorded one no longer holds."""
        state, node = self._state, self._hub.node
        # An old voter that reaches a successor first takes its response for a removal.
        if node.suspended or (node.former_member and not node.removed):
            return
        if state.evidence is not None and not self._has_ended(state.evidence):
            if state.is_copy and (successor := await self._find_successor()):
                state.record(successor)
            elif not node.superseded and (evidence := self._told_to_join()):
                state.record(evidence)
            return
        found = (
            await self._find_successor()
            or await self._find_original()
            or await self._find_existing_hub()
        )
        if self._hub.reopen.is_set():
            return
        was_unjoined = state.evidence is not None and not (node.superseded or state.is_copy)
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
            case "original":
                return not self._locations_of_original()
            case "location":
                if not (self._is_alone() or self._is_unused()):
                    return True  # another member was started as a new hub
                statuses = takeovers.locations(self._hub).values()
                return all(each.state not in ("foreign", "unknown") for each in statuses)
        return False

    def _evidence(self, kind: Kind, subject: str, at: datetime | None = None) -> Evidence:
        return Evidence(kind=kind, cluster=self._state.cluster, subject=subject, taken_over_at=at)

    async def _find_successor(self) -> Evidence | None:
        """Lineage and a takeover are not enough: a staging hub can have both."""
        # A drill on a replica's machine takes over none of this hub's locations.
        lost = any(each.state == "foreign" for each in takeovers.locations(self._hub).values())
        for other in await self._hub.node.find_successors(STARTUP_WAIT_S, replicas=lost):
            at = _decode(other).taken_over_at
            if at is not None and not self._state.is_overruled(at):
                return self._evidence("successor", str(other.peer), at)
        return None

    def _locations_of_original(self) -> list[str]:
        """The locations that a hub without a takeover shares with its original, or may share."""
        hub = self._hub
        if not copied_tables.awaits_takeover(hub.node):
            return []
        is_original = hub.files.collector.ownership.rule.is_original
        return [
            location
            for location, status in takeovers.locations(hub).items()
            if is_original(status.owner) or (status.state == "unknown" and not hub.node.replica)
        ]

    async def _find_original(self) -> Evidence | None:
        """After a real disaster nothing responds, so only background work waits for a response."""
        hub, now = self._hub, self._hub.clock.monotonic()
        locations = self._locations_of_original()
        self._first_query_at = self._first_query_at or now
        is_early = now < self._first_query_at + hub.timings.probation_s
        if locations and self._is_started and (is_early or now >= self._next_query_at):
            self._next_query_at = now + ORIGINAL_INTERVAL_S
            for location in locations:
                with suppress(HubError, OSError, TimeoutError):
                    async with asyncio.timeout(STARTUP_WAIT_S):
                        is_running = await takeovers.poll_original(hub, location)
                    if is_running and copied_tables.awaits_takeover(hub.node):
                        return self._evidence("original", location)
        self._state.may_be_copy = is_early and bool(self._locations_of_original())
        return None

    def _is_alone(self) -> bool:
        """With CLUSTERING_ENABLED, a single member is only the first of a cluster that is forming."""
        node = self._hub.node
        return not node.settings.clustering and len(node.members()) == 1

    def _began_by_default(self) -> bool:
        """Whether no operator chose these tables, by a restore, a departure or `cluster init`."""
        node = self._hub.node
        return not (
            node.former_member or self._state.is_separate_hub or copied_tables.is_copy(node)
        )

    def _is_unused(self) -> bool:
        with self._hub.store.view() as view:
            is_unused = empty_node.may_join_automatically(view)
        return is_unused and self._began_by_default()

    def _may_have_lost_volume(self) -> bool:
        rule = self._hub.files.collector.ownership.rule
        return rule.may_be_replacement() and self._is_alone() and self._began_by_default()

    def _is_unused_and_alone(self) -> bool:
        return self._is_alone() and self._is_unused()

    def _told_to_join(self) -> Evidence | None:
        if self._target is None or not self._is_unused_and_alone():
            return None
        return self._evidence("setting", self._target)

    async def _find_existing_hub(self) -> Evidence | None:
        if evidence := self._told_to_join():
            return evidence
        if self._has_listed_peers and self._may_have_lost_volume():
            for other in await self._hub.node.find_other_clusters(STARTUP_WAIT_S):
                is_hub = other.members > 1 or _decode(other).is_in_use
                # While its peers were down, it may have cached a file or created an administrator.
                is_replacement = other.lists_this_node and self._may_have_lost_volume()
                if is_replacement or (is_hub and self._is_unused_and_alone()):
                    return self._evidence("peer", str(other.peer))
        for location, status in takeovers.locations(self._hub).items():
            is_foreign = (
                status.state == "foreign" and status.needs_restore and self._is_new(location)
            )
            if (
                is_foreign
                and await takeovers.holds_data(self._hub, location)
                and self._is_new(location)
            ):
                return self._evidence("location", location)
            if status.state != "unknown":
                self._state.unchecked_locations.discard(location)
        return None

    def _is_new(self, location: str) -> bool:
        """A file that was cached before a slow location responded does not make this a used hub."""
        if location not in self._state.unchecked_locations or not self._is_alone():
            return self._is_unused()
        with self._hub.store.view() as view:
            return empty_node.may_stop_serving(view) and self._began_by_default()

    async def _join(self) -> None:
        evidence = self._state.evidence
        if evidence is None or evidence.kind != "setting" or self._hub.reopen.is_set():
            return
        target = evidence.subject
        if members := member_list(target):
            try:
                target = str(await self._hub.node.choose_member(await self._peers.listed(members)))
            except ClusterError as error:  # waiting for the others is not a failure of the task
                if str(error) != self._state.join_error:
                    structlog.get_logger().warning("waiting to join", reason=str(error))
                self._state.join_error = str(error)
                return
        elif target.partition("@")[0] == self._hub.node.settings.name:
            self._state.join_error = "that is this node, whose volume may have been lost"
            return
        if not self._is_unused_and_alone():
            self._state.join_error = "it has data by now, which only `hexhub cluster join` discards"
            return
        try:
            await cluster_members.join(self._hub, OPERATOR, target, None, replica=self._is_replica)
        except HubError as error:
            self._state.join_error = str(error)
            raise


def _decode(other: OtherCluster) -> HubAnnouncement:
    """A node that has not opened its hub yet sends no report."""
    try:
        return msgspec.msgpack.decode(other.report, type=HubAnnouncement)
    except msgspec.DecodeError:
        return HubAnnouncement()
