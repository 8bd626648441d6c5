"""The public interface of a node, with its startup and shutdown."""

from __future__ import annotations

import asyncio
import logging
import os
import secrets
import shutil
import time
from collections.abc import Callable, Collection, Coroutine, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from cluster import markers
from cluster.configuration import FORGET, REMOVE, MemberChange, name_of
from cluster.consensus.raft import Raft
from cluster.discovery import Peer
from cluster.errors import (
    ClusterError,
    Damaged,
    DiskFull,
    DiskReadOnly,
    NoLeader,
    NotJoined,
    OutcomeUnknown,
)
from cluster.files import free_bytes, is_read_only, used_bytes
from cluster.lock import LOCK, acquire_lock
from cluster.maintenance import recovery
from cluster.maintenance.integrity import Integrity
from cluster.maintenance.migrate import check_schema_supported, migrate
from cluster.maintenance.recovery import OpenData
from cluster.membership import duplicates, resync, roles
from cluster.membership.connection_manager import (
    POLL_SECONDS,
)
from cluster.membership.forming import choose_member, join_or_form
from cluster.membership.versions import Versions
from cluster.node import cluster_search, member_list
from cluster.node.departure import Departure
from cluster.node.local_node import NodeAdapter
from cluster.node.maintenance_loop import CONTACT, MaintenanceLoop, yield_leadership
from cluster.node.network import Network
from cluster.node.opening import EMPTY, open_directory, reconcile
from cluster.node.resynchronization import Resynchronization
from cluster.other_clusters import OtherCluster
from cluster.settings import DiskSpaceCheck, NodeSettings
from cluster.status import Figures, Member, MemberReport, Status
from cluster.storage import log_entries
from cluster.storage.state import State
from cluster.store import Store
from cluster.table import Schema
from cluster.transport.handshake import PROTOCOL, Address, Hello
from cluster.transport.streams import Streams

log = logging.getLogger("cluster.node")

READY_SECONDS = 60.0
KNOWN_SECONDS = 3.0


class Node:
    """An open member. Create it with `await Node.open(settings, schema)`."""

    def __init__(self, settings: NodeSettings, lock: int, schema: Schema, rows: State) -> None:
        self.settings = settings
        self.schema = schema
        self.store = Store(rows, schema, room=DiskSpaceCheck(settings))
        self.store.members = self.members
        self.integrity = Integrity(self.members)
        self.closed = False
        self.removed = False
        self.former_member = markers.read(settings.directory, markers.FORMER_MEMBER) is not None
        """It left or was removed, and has not joined a cluster or started a new one since."""
        self.drained = markers.read(settings.directory, markers.DRAINED) is not None
        """It avoids leadership, but still votes and serves."""
        self.suspended = ""
        """Why it must not serve clients until it is opened again; empty if it may."""
        self.superseded = False
        """Set by the application if another cluster replaces this one. It may then `join` that."""
        self.join_refusal = ""
        """Set by the application to keep new nodes from joining here. Follows "NAME is"."""
        self.provisional = settings.provisional
        """Until the application clears this, no node can join this one while it is alone."""
        self.report: Callable[[], bytes] = bytes
        """Set by the application to describe itself to nodes of other clusters."""
        self.join_challenge: Callable[[], bytes] = bytes
        """Set by the application: a value that a joining node passes to its `check_challenge`."""
        self.check_challenge: Callable[[bytes], str] = lambda challenge: ""
        """Set by the application: why this node could not use that cluster's data, or empty."""
        self.reopen_requested = asyncio.Event()
        """Set when the application must close this node and open it again."""
        self.waits_for = ""
        self.lacks = 0
        self.duplicate_name = ""
        self._raft: Raft | None = None
        self._lock = lock
        self._rows = rows
        self._opened: OpenData | None = None
        self._loop = asyncio.get_running_loop()
        self._ready = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []
        self._incarnation = f"{secrets.token_hex(8)}/{settings.name}"
        self._versions = Versions(self.store, self._hello, self.snapshot)
        self._network = Network(self, self._versions, self._hello)
        self._departure = Departure(self, self._network)
        self._resync = Resynchronization(self, self._network)
        self._maintenance = MaintenanceLoop(self, self._network, self._departure, self._resync)

    @classmethod
    async def open(cls, settings: NodeSettings, schema: Schema) -> Node:
        """Open a data directory (created when missing), with a running event loop.

        A single member is the leader when this returns. A node that has peers, or is still looking
        for a cluster, returns immediately; `store.barrier()` then waits for a leader.
        Raises DataInUse, Damaged, SchemaTooNew, DiskFull, DiskFailed, NoLeader, NotJoined, OSError.
        """
        directory = settings.directory
        directory.mkdir(parents=True, exist_ok=True)
        lock = acquire_lock(directory)
        try:
            opened, rows, pending = await open_directory(settings)
        except BaseException:
            os.close(lock)
            raise
        node = None
        try:
            if opened is not None:
                check_schema_supported(opened.state.read_schema()[0], schema)
            node = cls(settings, lock, schema, rows)
            node._resync.pending = pending
            await node._network.listen(node._create_adapter)
            if opened is None and pending is not None:
                membership = node._network.require_membership()
                node._spawn(resync.copy_from_leader(node, membership, node._network.book, pending))
            elif opened is None:
                node._spawn(join_or_form(node, node._network.require_membership()))
            else:
                await node._start(opened)
            return node
        except BaseException:
            if node is not None:
                node._opened = node._opened or opened
                await node.close()
            else:
                (opened or rows).close()
                os.close(lock)
            raise

    # Components

    @property
    def raft(self) -> Raft:
        """The log. Raises NoLeader while this node is not part of a cluster."""
        if self._raft is None:
            raise NoLeader(f"{self.settings.name} is not part of a cluster yet")
        return self._raft

    @property
    def streams(self) -> Streams:
        """Named streams between members.

        Raises NotJoined without a secret and an address to bind.
        """
        return self._network.require_streams()

    @property
    def has_cluster(self) -> bool:
        """Whether this node is part of a cluster, including a single-member one."""
        return self._raft is not None

    @property
    def clustered(self) -> bool:
        """Whether this node listens for and can connect to other nodes."""
        return self._network.streams is not None

    @property
    def replica(self) -> bool:
        """Whether this node is a replica, or is going to join as one."""
        return self.settings.replica if self._raft is None else self._raft.replica

    @property
    def rejoin_refusal(self) -> str:
        """Why the leader does not add this replica to the cluster; empty unless it has refused."""
        return self.waits_for if self._raft is not None and self.replica else ""

    @property
    def staleness(self) -> float | None:
        """Seconds since this node's lease expired: 0 with a valid one, None if it never had one."""
        return None if self._raft is None else self._raft.staleness

    @property
    def address(self) -> Address:
        """The advertised address. The port is 0 if the node does not listen."""
        return self._network.address

    async def wait_until_caught_up(self) -> None:
        """Wait until this member has all acknowledged writes, and new writes wait for it.

        That requires every reachable peer, not only the leader, to respond to a ping. The wait for
        peers is limited to KNOWN_SECONDS. Writes never wait for a replica. Raises NoLeader.
        """
        await self.store.barrier()
        raft = self.raft
        if raft.sole_voter or raft.replica:
            return
        since, end = time.monotonic(), self._loop.time() + KNOWN_SECONDS
        while True:
            await asyncio.sleep(POLL_SECONDS)
            if not self._has_unconfirmed_peer(raft, since) or self._loop.time() > end:
                break
        await self.store.barrier()

    def _has_unconfirmed_peer(self, raft: Raft, since: float) -> bool:
        """Whether a reachable peer has not responded to any ping sent after `since`."""
        lost = (
            frozenset[str]()
            if self._network.mesh is None
            else self._network.mesh.unreachable_members()
        )
        return not raft.others <= raft.peers.responded_since(since) | lost

    def lease_valid(self) -> bool:
        """Whether this node may serve authenticated reads without a barrier."""
        return self.store.lease_valid

    @property
    def cut_off(self) -> bool:
        """Whether this member has lost its leader or majority for longer than a normal election."""
        return self._raft is not None and self._raft.cut_off

    def allows_stale_reads(self) -> bool:
        """Whether authenticated reads may use the locally stored, possibly stale permissions.

        True only while this node is partitioned, for `believe_seconds` after its last lease. A
        replica also qualifies while it catches up, which can take minutes over a slow link.
        """
        raft, seconds = self._raft, self.settings.believe_seconds
        return (
            raft is not None
            and not self.removed
            and (raft.cut_off or (raft.replica and raft.contact.lagging))
            and raft.had_lease_within(seconds)
        )

    def in_sync_within(self, seconds: float) -> bool:
        """Whether this node was up to date with a leader at most this long ago."""
        return self._raft is not None and (
            self.lease_valid() or self._raft.had_lease_within(seconds)
        )

    def stale_members(self, index: int, seconds: float | None = None) -> dict[str, float]:
        """Map each member that has not applied `index` to its remaining seconds of stale reads.

        Such reads last `seconds` after its last lease, by default `believe_seconds`.
        """
        seconds = self.settings.believe_seconds if seconds is None else seconds
        return (
            self._raft.stale_members(index, seconds) if self._raft is not None and seconds else {}
        )

    # Members

    def members(self) -> tuple[Member, ...]:
        """The members as this node sees them, itself first; only itself before it has joined."""
        return member_list.list_members(self, self._network, self._raft)

    def voters(self) -> tuple[Member, ...]:
        """The members that count toward a quorum."""
        return tuple(member for member in self.members() if not member.replica)

    def set_member_report(self, content: bytes) -> None:
        """Send up to 64 KiB to the other members, outside the log. Raises ValueError, NoLeader."""
        self.raft.peers.reports.set(content)

    def member_reports(self) -> dict[str, MemberReport]:
        """The last report of each other member that is reachable and has set one, by name."""
        if self._raft is None:
            return {}
        peers = self._raft.peers
        found = {name_of(member): peers.reports.get(member) for member in peers.reachable()}
        return {name: MemberReport(*report) for name, report in found.items() if report}

    async def can_connect_to(self, name: str) -> bool:
        """Whether a member accepts a new connection from this node. Raises NotJoined."""
        membership, address = self._network.require_membership(), self._network.resolve(name)
        return address is not None and await membership.accepts_handshake(name, address)

    async def is_paused_by_disk(self, name: str) -> bool:
        """Query whether a member's read-only disk is why it seems unreachable."""
        with suppress(OSError, ClusterError):
            if address := self._network.resolve(name):
                peer, state = await self._network.require_membership().query_state(address)
                return name_of(peer.member) == name and state.disk_read_only
        return False

    def expired_replicas(self) -> tuple[str, ...]:
        """The names of replicas that were removed for absence and may still serve stale reads."""
        expired = () if self._raft is None else self._raft.configuration.expired
        return tuple(sorted({name_of(member) for member in expired}))

    def removable_names(self) -> frozenset[str]:
        """The names that `remove` acts on: those of members, and of replicas that may rejoin."""
        ids = () if self._raft is None else self._raft.configuration.removable
        return frozenset(map(name_of, ids))

    @property
    def voter_ids(self) -> frozenset[str]:
        """The voters' IDs. Pass them as `voters` to have a change rejected once they differ."""
        return frozenset() if self._raft is None else self._raft.voters

    async def unresponsive_voters(self) -> list[str]:
        """Ping the voters, and return the names of those that do not respond. Raises NoLeader."""
        return sorted(map(name_of, await roles.unresponsive_voters(self.raft)))

    async def check_departure(self, name: str, action: str = "remove") -> None:
        """Raise NotJoined or NoLeader unless a majority of the other voters responds."""
        await self._network.require_membership().check_departure(
            self.raft, self._member_name(name), action
        )

    async def promote(self, name: str, *, voters: frozenset[str] | None = None) -> None:
        """Turn a replica that has caught up into a voter. Raises the errors of `remove`."""
        await self._network.require_membership().set_role(
            self._member_name(name), replica=False, voters=voters
        )
        with suppress(NoLeader):  # the change is committed
            await self.store.barrier()

    async def demote(self, name: str, *, voters: frozenset[str] | None = None) -> None:
        """Turn a voter into a replica. A leader steps down first. Raises the errors of `remove`."""
        await self._network.require_membership().set_role(
            self._member_name(name), replica=True, voters=voters
        )
        with suppress(NoLeader):  # the change is committed
            await self.store.barrier()

    async def join(self, target: Address | Peer, replica: bool | None = None) -> None:
        """Copy the data of the cluster at this address; the next open starts with it.

        This node's own data is then discarded. Raises NotJoined if rejected, and OSError or
        TimeoutError if the target is unreachable. `replica` overrides `NodeSettings.replica`.
        """
        raft = self._raft
        if raft is not None and not (raft.alone or self.removed or self.superseded):
            raise NotJoined(f"{self.settings.name} is part of a cluster: it must leave that first")
        address = (target.host, target.port) if isinstance(target, Peer) else target
        membership = self._network.require_membership()
        hello, peer_state = await membership.query_state(address)
        if hello.name == self.settings.name:
            raise NotJoined(f"the target node is also named {hello.name}: names must differ")
        if peer_state.fresh:
            raise NotJoined(f"{hello.name} is not part of a cluster yet")
        if peer_state.challenge and (reason := self.check_challenge(peer_state.challenge)):
            raise NotJoined(f"cannot join {hello.name}: {reason}")
        replica = self.settings.replica if replica is None else replica
        book = await membership.fetch(address, self.settings.room, replica=replica)
        self._network.book.update(book | peer_state.members | {hello.member: address})
        if raft is None:
            await self.begin()

    async def leave(self, *, voters: frozenset[str] | None = None) -> None:
        """Leave the cluster. The data is moved to `left/` when the node is closed.

        Raises the errors of `remove`.
        """
        if self.raft.alone:
            raise NotJoined(f"{self.settings.name} is the only member of its cluster")
        if not self.removed:
            await self._network.require_membership().remove(
                name_of(self.raft.member), voters=voters
            )
        self._departure.left = True
        self._departure.mark_removed()

    @property
    def departure_unrecorded(self) -> bool:
        """Whether it left a cluster under a release that did not record former members."""
        return markers.read(self.settings.directory, recovery.ALONE) == ""

    def record_departure(self, *, former_member: bool) -> None:
        """Resolve `departure_unrecorded`: it is a former member, or a new cluster. Raises OSError."""
        if former_member and not self.former_member:
            self.former_member = True
            markers.write(self.settings.directory, markers.FORMER_MEMBER)
        markers.write(self.settings.directory, recovery.ALONE, recovery.DEPARTURE_RECORDED)

    def start_new_cluster(self) -> None:
        """Make a former member a separate cluster of one when it is next opened.

        Raises NotJoined unless it is a former member.
        """
        if not self.former_member:
            raise NotJoined(f"{self.settings.name} has not left a cluster or been removed from one")
        self._departure.starting_over = True
        self._departure.left = self.removed  # a removed node still has the old cluster's data

    async def drain(self) -> None:
        """Hand over leadership now and after every election, until `undrain`. Raises OSError."""
        await asyncio.to_thread(markers.write, self.settings.directory, markers.DRAINED)
        self.drained = True
        await yield_leadership(self, self._network)

    async def yield_leadership(self, candidates: Collection[str]) -> None:
        """If this node leads, hand over to one of these voters that is available and not drained."""
        await yield_leadership(self, self._network, candidates)

    async def undrain(self) -> None:
        """Allow this node to lead again. Raises OSError."""
        await asyncio.to_thread(markers.clear, self.settings.directory, markers.DRAINED)
        self.drained = False

    async def resynchronize(
        self, reason: str, source: Address | None = None, *, abandon: bool = False
    ) -> None:
        """Suspend this node. Its next open sets its data aside and copies the leader's.

        That needs a leader among the other members. With `abandon`, it joins the cluster of one of
        `find_restored_peers` instead. Raises OSError.
        """
        await self._resync.request(reason, source, abandon=abandon)

    async def rebuild(self) -> None:
        """Resynchronize on an operator's request. Raises NotJoined, NoLeader, OSError."""
        await self._resync.rebuild()

    @property
    def ancestors(self) -> tuple[str, ...]:
        """The IDs of the clusters from which this one was restored or recovered, oldest first."""
        return () if self._raft is None else self._raft.history.ancestors

    async def find_restored_peers(self) -> dict[str, Address]:
        """The discovered or known nodes, by name, whose cluster was restored from another one's data.

        A node that left a cluster finds none, because it must not return automatically.
        """
        return await cluster_search.find_restored_peers(self, self._network)

    async def choose_member(self, listed: Sequence[Peer]) -> Peer:
        """The listed node through which to `join`, if all that respond have the same cluster.

        Raises NotJoined otherwise, and for a cluster that a former member of theirs created.
        """
        return await choose_member(self._network.require_membership(), listed, self.address)

    async def find_other_clusters(self, wait_s: float) -> list[OtherCluster]:
        """The discovered nodes that belong to another cluster."""
        return await cluster_search.find_other_clusters(self, self._network, wait_s)

    async def find_successors(self, wait_s: float, *, replicas: bool = False) -> list[OtherCluster]:
        """The restored or recovered copies of this cluster that have a voter's name and address.

        A replica's machine may be reused for a drill, so it counts only with `replicas`.
        """
        return await cluster_search.find_successors(self, self._network, wait_s, replicas=replicas)

    def set_aside(self) -> dict[str, str]:
        """The directories with the data from before a resynchronization, and each one's reason."""
        return resync.list_set_aside(self.settings.directory)

    async def remove(self, name: str, *, voters: frozenset[str] | None = None) -> None:
        """Remove another member, if a majority of the remaining voters responds.

        Raises NotJoined or NoLeader if nothing was changed, and otherwise OutcomeUnknown.
        """
        if name == self.settings.name:
            raise NotJoined(f"{name} is this node: use leave")
        membership = self._network.require_membership()
        listed = {*self.expired_replicas(), *(member.name for member in self.members())}
        is_forgotten = name in self.removable_names() - listed
        await membership.remove(name, voters=voters)
        if is_forgotten:
            await self._confirm_removal(name)

    async def _confirm_removal(self, name: str) -> None:
        """A leader that has no record of a forgotten replica reports success without a change."""
        try:
            await self.store.barrier()
        except NoLeader as error:
            raise OutcomeUnknown(f"the leader did not confirm the change: {error}") from error
        if name in map(name_of, self.raft.configuration.forgotten):
            raise NotJoined(
                f"the leader has no record of {name}, which expired while that member ran an "
                f"older version: transfer leadership to {self.settings.name}, and try again"
            )

    async def transfer(self, name: str | None = None) -> None:
        """Transfer leadership to `name`, or to the most up-to-date other member.

        Raises NotJoined, NoLeader.
        """
        if self.raft.alone and name in (None, self.settings.name):
            raise NotJoined(f"{self.settings.name} is the only member of its cluster")
        await self._network.require_membership().transfer(name and self._member_name(name))

    @property
    def member_name(self) -> str:
        """The name by which the other members know this node."""
        return self._member_name(self.settings.name)

    def _member_name(self, name: str) -> str:
        """The name by which the cluster knows a node. Older releases let a member change its own."""
        if name != self.settings.name or self._opened is None:
            return name
        return name_of(self._opened.journal.identity.member)

    # State

    def status(self) -> Status:
        """Return this node's status from local state, without network requests."""
        raft = self._raft
        leader = member_list.leader_of(raft)
        return Status(
            node=self.settings.name,
            cluster="" if self._opened is None else self._opened.journal.identity.cluster,
            version=self.settings.version,
            role=member_list.role_of(self._raft),
            leader=None if leader is None else name_of(leader),
            term=0 if raft is None else raft.term,
            quorum=raft is not None and raft.quorum and not self.removed,
            applied=self.store.applied,
            commit=0 if raft is None else raft.commit,
            members=self.members(),
            disk_free=free_bytes(self.settings.directory),
            disk_read_only=is_read_only(self.settings.directory / LOCK),
            removed=self.removed,
            waits_for=self.waits_for,
            lacks=self.lacks,
            duplicate_name=self.duplicate_name,
            refused={} if self._network.streams is None else self._network.streams.refused,
            replica=self.replica,
            staleness=self.staleness,
            suspended=self.suspended,
            duplicates={}
            if self._network.duplicates is None
            else self._network.duplicates.reported,
            conflicts=tuple(sorted(map(name_of, raft.divergence.conflicts.copy() if raft else ()))),
        )

    def figures(self) -> Figures:
        """Return the store's size, queue and sync metrics."""
        journal = None if self._opened is None else self._opened.journal
        tables, mapped = (self._rows if self._opened is None else self._opened.state).extent()
        waiting, waiting_bytes = self.store.waiting
        return Figures(
            syncs=None if journal is None else journal.syncs,
            entries=0 if journal is None else len(journal),
            tables=tables,
            map=mapped,
            waiting=waiting,
            waiting_bytes=waiting_bytes,
        )

    @property
    def leading(self) -> bool:
        """Whether this node is the leader; cheaper than its whole status."""
        return member_list.role_of(self._raft) == "leader"

    async def snapshot(self) -> Path:
        """Take a snapshot. Returns the directory that holds META and the snapshot file.

        The next snapshot replaces it, so open the file before the event loop continues. Raises
        DiskFull, DiskReadOnly, or ClusterError when it could not be written.
        """
        opened = self._opened
        if is_read_only(self.settings.directory / LOCK):
            raise DiskReadOnly("a snapshot cannot be written: the disk is read-only")
        if opened is not None and not self.settings.room(opened.state.size()):
            raise DiskFull("not enough disk space for a snapshot in the data directory")
        future: asyncio.Future[int | None] = self._loop.create_future()

        def done(index: int | None) -> None:
            self.store.post(_resolve, future, index)

        # An idle node returns its existing snapshot.
        await self.integrity.verify_snapshot(since=self.store.applied)
        self.raft.snapshot(done)
        if await future is None:
            if self.integrity.damage:
                raise Damaged(self.integrity.damage)
            raise ClusterError("the snapshot could not be written; see the log for details")
        return self.settings.directory / recovery.SNAPSHOTS

    async def compact(self) -> tuple[int, int]:
        """Return unused space to the disk. Returns the bytes on disk before and after.

        Reads and writes continue. Raises DiskFull, DiskReadOnly, or ClusterError on failure.
        """
        before = used_bytes(self.settings.directory)
        await self.snapshot()
        future: asyncio.Future[int | None] = self._loop.create_future()
        self.raft.compact(lambda done: self.store.post(_resolve, future, 1 if done else None))
        if await future is None:
            raise ClusterError("the tables were not compacted; see the log for details")
        assert self._opened is not None
        await asyncio.to_thread(self._opened.state.settle)
        return before, used_bytes(self.settings.directory)

    async def close(self) -> None:
        """Finish what is in progress, sync everything, and release the directory."""
        if self.closed:
            return
        self.closed = True
        try:
            await self.store.close()
        finally:
            for task in self._tasks:
                task.cancel()
            await asyncio.gather(*self._tasks, return_exceptions=True)
            if self._network.streams is not None:
                await self._network.streams.close()
            if self._raft is not None:
                await asyncio.to_thread(self._raft.stop)
            try:
                with suppress(DiskReadOnly):  # what was acknowledged is durable already
                    (self._opened or self._rows).close()
                self._departure.finish()
            finally:
                os.close(self._lock)

    # Startup

    def _create_adapter(self) -> NodeAdapter:
        return NodeAdapter(self, self._network, self._departure, self._resync, self._incarnation)

    def _hello(self) -> Hello:
        identity = None if self._opened is None else self._opened.journal.identity
        member = (
            self._incarnation
            if self._resync.pending is None
            else self._resync.pending.identity.member
        )
        return Hello(
            cluster="" if identity is None else identity.cluster,
            member=member if identity is None else identity.member,
            name=self.settings.name,
            version=self.settings.version,
            schema=self.schema.number,
            speaks=PROTOCOL,
            words=log_entries.VERSION,
            address=self._network.address,
            process=self._incarnation,
            ancestors=self.ancestors,
        )

    async def begin(self) -> None:
        """Start Raft on a fresh node, from downloaded data or as a new single-member cluster."""
        opened = await reconcile(self.settings)
        empty, self._rows = self._rows, opened.state
        await self._start(opened)
        empty.close()
        shutil.rmtree(self.settings.directory / EMPTY)
        (self.settings.directory / recovery.PROMISE).unlink(missing_ok=True)
        self.waits_for = ""

    async def _start(self, opened: OpenData) -> None:
        former_address, copy = self._network.book.addresses.get(opened.journal.identity.member), ""
        if self._network.streams is not None:
            copy = await duplicates.detect_copy(
                opened, self._network.streams, self._network.book, self._hello()
            )
        self._opened = opened
        store, settings = self.store, self.settings
        raft = Raft(
            opened.journal,
            opened.state,
            opened.snapshots,
            snapshot_bytes=settings.snapshot_bytes,
            snapshot_entries=settings.snapshot_entries,
            on_ready=lambda: store.post(self._ready.set),
            on_applied=store.applied_entry,
            on_peer_index=lambda index: store.post(store.set_peer_index, index),
            on_installed=store.invalidate_all,
            on_members=lambda change: store.post(self._on_members, change),
        )
        self.integrity.attach(opened.state, opened.snapshots, self._network.streams)
        opened.snapshots.addresses = lambda: dict(self._network.book.addresses)
        for change in opened.journal.changes.values():
            # The address book is newer than the log: a member may have moved since it joined.
            is_unlisted = change.member in raft.members - self._network.book.addresses.keys()
            if change.kind == REMOVE or is_unlisted:
                self._on_members(change)
        former = markers.read(settings.directory, markers.FORMER_MEMBER)
        self.removed = former == raft.member or (self.removed and not raft.standing)
        self.former_member = self.removed or former is not None
        if (
            self._resync.pending is not None
        ):  # in another cluster, it has never acknowledged an entry
            before, identity = self._resync.pending.identity, opened.journal.identity
            raft.abstains = (before.cluster, before.member) == (identity.cluster, identity.member)
        self._raft = raft
        store.attach(raft, opened.state)
        if self._network.streams is not None:
            suspend = self._resync.suspend
            self._network.connect(raft, former_address, copy, suspend, self._spawn)
        raft.start()
        if raft.sole_voter and not raft.suspended:
            await self._wait_for_leadership()
        if raft.alone or (raft.sole_voter and self._network.streams is None):
            await store.raise_entry_version(log_entries.automatic_version(log_entries.VERSION))
            await migrate(store, opened.state, self.snapshot)
        if self._network.streams is not None:
            raft.contact.load_lease_time(self.settings.directory / CONTACT)
            self._spawn(self._maintenance.run(raft, opened.state))
        store.invalidate_all(store.applied)

    async def _wait_for_leadership(self) -> None:
        try:
            await asyncio.wait_for(self._ready.wait(), READY_SECONDS)
        except TimeoutError:
            raise NoLeader(f"{self.settings.name} timed out electing itself leader") from None

    def _on_members(self, change: MemberChange | None) -> None:
        if change is None:
            return
        if change.kind == REMOVE:
            own = self._opened is not None and change.member == self._opened.journal.identity.member
            if own and self._raft is not None and not self.closed:
                self._departure.mark_removed()
            self.removed = self.removed or own
        elif change.kind == FORGET:
            if self._raft is not None and change.member != self._raft.member:
                self._network.book.forget(change.member)
                if not self._raft.has_wire(change.member):
                    self._versions.hellos.pop(change.member, None)
        else:
            self._network.book.update({change.member: (change.host, change.port)})

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        task.add_done_callback(_log_task_failure)
        self._tasks.append(task)


def _log_task_failure(task: asyncio.Task[None]) -> None:
    if not task.cancelled() and (error := task.exception()) is not None:
        log.error("cluster background task failed", exc_info=error)


def _resolve(future: asyncio.Future[int | None], index: int | None) -> None:
    if not future.done():
        future.set_result(index)
