"""Tracks the versions that members support, and raises the cluster's versions on the leader."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Final

from cluster.consensus.raft import Raft
from cluster.errors import ClusterError
from cluster.maintenance.migrate import is_current, migrate
from cluster.storage import log_entries
from cluster.storage.state import State
from cluster.store import Store
from cluster.transport.handshake import Hello

log = logging.getLogger("cluster.versions")

REPLICA_GRACE_SECONDS: Final = 5.0
"""How long an upgrade waits for an absent replica, which may only be reconnecting."""


class Versions:
    """The versions of the other members, as of their latest handshakes."""

    def __init__(
        self, store: Store, own: Callable[[], Hello], snapshot: Callable[[], Awaitable[Path]]
    ) -> None:
        self._store = store
        self._own = own
        self._snapshot = snapshot
        self._raising_to = (0, 0)  # schema number and entry version
        self.hellos: dict[str, Hello] = {}
        self.lock = asyncio.Lock()
        """Prevents adding a member while the entry version or schema number is being raised."""

    def admit(self, hello: Hello) -> bool:
        """Record a member's version. One that was downgraded must not receive migrated rows."""
        self.hellos[hello.member] = hello
        return not self.rejection_reason(hello)

    def unsupported_reason(self, peer: Hello, *, is_joining: bool = False) -> str:
        """Why a peer's program can share no cluster with this one; empty if it can.

        The peer displays the text too, so it names both nodes. With `is_joining`, the peer's whole
        cluster needs the upgrade, however current this node's own data is.
        """
        schema = self._store.schema
        if peer.schema >= schema.oldest_live:
            return ""
        own = self._own()
        refusal = (
            f"{own.name} ({own.version}) cannot share a cluster with {peer.name} ({peer.version})"
        )
        if not is_joining and self._store.schema_number >= schema.oldest_live:
            return f"{refusal}: upgrade {peer.name} to {own.version}"
        return f"{refusal}: {schema.describe_upgrade_paths(own.version)}"

    def rejection_reason(self, peer: Hello) -> str:
        """Why a peer's program is too old for the cluster; empty if it is not."""
        if reason := self.unsupported_reason(peer):
            return reason
        schema = max(self._store.schema_number, self._raising_to[0])
        if peer.schema < schema:
            return (
                f"the cluster is at schema {schema}, {peer.name} (version "
                f"{peer.version}) at {peer.schema}: upgrade {peer.name}"
            )
        entries = max(self._store.entry_version, self._raising_to[1])
        if peer.words < entries:
            return (
                f"the cluster's log is written in version {entries}, {peer.name} (version "
                f"{peer.version}) reads up to {peer.words}: upgrade {peer.name}"
            )
        return ""

    def disconnect_outdated(self, raft: Raft) -> None:
        """Close the connections of replicas that an upgrade has left behind."""
        for member in raft.replicas & self.hellos.keys():
            if raft.has_wire(member) and self.rejection_reason(self.hellos[member]):
                raft.call(partial(raft.drop_wire, member))

    async def upgrade(
        self, raft: Raft, state: State, members: frozenset[str], absent_seconds: Mapping[str, float]
    ) -> None:
        """On the leader, raise the entry version and schema number once all members support them.

        Absent replicas do not count. They are rejected until they are upgraded. Nothing is raised
        unless the cluster still has the `members` for which the caller decided to upgrade.
        """
        own, store = self._own(), self._store
        newest = log_entries.automatic_version(own.words)
        if not raft.ready or (state.entry_version >= newest and is_current(state, store.schema)):
            return
        async with self.lock:
            if raft.members != members:  # a removal can hold the lock first
                return
            required = raft.others | {
                member
                for member in raft.replicas
                if absent_seconds.get(member, 0.0) < REPLICA_GRACE_SECONDS
            }
            # An unreachable member may have been downgraded since it last connected.
            if not required <= raft.peers.reachable() & self.hellos.keys():
                return
            hellos = [own, *(self.hellos[member] for member in required)]
            entries = log_entries.automatic_version(min(hello.words for hello in hellos))
            migrates = all(hello.schema >= own.schema for hello in hellos)
            self._raising_to = (own.schema if migrates else 0, entries)
            try:
                self.disconnect_outdated(raft)
                await store.raise_entry_version(entries)
                if migrates:
                    await migrate(store, state, self._snapshot)
            except ClusterError as error:
                log.warning("cluster version upgrade failed; will retry: %s", error)
            finally:
                self._raising_to = (0, 0)

    async def enable_replicas(self) -> None:
        """Raise the entry version that a cluster with replicas needs. Raises NoLeader."""
        async with self.lock:
            await self._store.raise_entry_version(log_entries.REPLICAS_VERSION)
