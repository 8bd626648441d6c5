"""A cluster node: startup, shutdown, membership and status."""

from __future__ import annotations

import asyncio
import logging
import os
import secrets
import shutil
import time
from collections.abc import Callable, Coroutine
from contextlib import suppress
from pathlib import Path
from typing import Any

from cluster import markers, other_clusters
from cluster.configuration import EXPIRE, FORGET, REMOVE, MemberChange, name_of
from cluster.consensus.raft import Raft
from cluster.discovery import Peer
from cluster.errors import (
    ClusterError,
    Damaged,
    DiskFull,
    DiskReadOnly,
    LinkRefused,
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
from cluster.membership import duplicates, rebuild, resync, roles
from cluster.membership.announcements import Announcements, update_former_addresses
from cluster.membership.connection_manager import (
    ADDRESSES,
    POLL_SECONDS,
    AddressBook,
    ConnectionManager,
)
from cluster.membership.duplicates import Duplicates
from cluster.membership.forming import join_or_form, load_former_peers, save_former_peers
from cluster.membership.membership import Membership
from cluster.membership.replica_expiry import ReplicaExpiry
from cluster.membership.versions import Versions
from cluster.other_clusters import OtherCluster
from cluster.settings import DiskSpaceCheck, NodeSettings
from cluster.status import Figures, Member, Status
from cluster.storage import log_entries
from cluster.storage.state import State
from cluster.store import Store
from cluster.table import Schema
from cluster.transport.handshake import PROTOCOL, Address, Hello, Link, close_socket, format_address
from cluster.transport.streams import Streams

log = logging.getLogger(__name__)

READY_SECONDS = 60.0
WATCH_SECONDS = 0.25
HEALTHY_WATCH_FACTOR = 4
LOST_SECONDS = 3.0
KNOWN_SECONDS = 3.0
EMPTY, CONTACT = "empty", "contact"
RECOVERY_HINT = (
    "In a multi-node cluster, remove this member and rejoin it with an empty data directory. "
    "On a single node, restore a snapshot or a backup"
)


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
        self._former_peers = load_former_peers(settings.directory)
        self._resync: resync.Resync | None = None
        self._rebuild_requests = 0
        self._duplicates: Duplicates | None = None
        self._raft: Raft | None = None
        self._lock = lock
        self._rows = rows
        self._opened: OpenData | None = None
        self._loop = asyncio.get_running_loop()
        self._ready = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []
        self._incarnation = f"{secrets.token_hex(8)}/{settings.name}"
        self._versions = Versions(self.store, self._hello, self.snapshot)
        self._expiry = ReplicaExpiry(settings.replica_expiry_seconds, settings.believe_seconds)
        self._book = AddressBook(settings.directory / ADDRESSES)
        self._at: Address = (settings.advertise, 0)
        self._streams: Streams | None = None
        self._membership: Membership | None = None
        self._mesh: ConnectionManager | None = None
        self._left = False
        self._starting_over = False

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
            listens = settings.secret is not None and settings.bind is not None
            pending = await asyncio.to_thread(resync.prepare, directory, listens=listens)
            copying = pending is not None and not pending.copied
            empty = recovery.is_fresh(directory) and not (directory / recovery.ALONE).exists()
            if empty and settings.replica and not listens:
                raise NotJoined("a replica needs the cluster secret and a bind address")
            fresh = empty and listens and (settings.clustering or settings.replica)
            opened = None
            try:
                opened = None if fresh or copying else await _reconcile(settings)
            except recovery.TablesLost as error:
                problem = str(error)
                pending = await asyncio.to_thread(
                    rebuild.after_loss, directory, problem, listens=listens
                )
            rows = State(directory / EMPTY, map_size=1 << 20) if opened is None else opened.state
        except BaseException:
            os.close(lock)
            raise
        node = None
        try:
            if opened is not None:
                check_schema_supported(opened.state.read_schema()[0], schema)
            node = cls(settings, lock, schema, rows)
            node._resync = pending
            await node._listen()
            if opened is None and pending is not None:
                membership = node._require_membership()
                node._spawn(resync.copy_from_leader(node, membership, node._book, pending))
            elif opened is None:
                node._spawn(join_or_form(node, node._require_membership()))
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
        if self._streams is None:
            raise NotJoined("clustering is not configured: this node has no secret or bind address")
        return self._streams

    @property
    def has_cluster(self) -> bool:
        """Whether this node is part of a cluster, including a single-member one."""
        return self._raft is not None

    @property
    def clustered(self) -> bool:
        """Whether this node listens for and can connect to other nodes."""
        return self._streams is not None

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
        return self._at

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
        lost = frozenset[str]() if self._mesh is None else self._mesh.unreachable_members()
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

    def stale_members(self, index: int) -> dict[str, float]:
        """Map each member that has not applied `index` to its remaining seconds of stale reads."""
        seconds = self.settings.believe_seconds
        return (
            self._raft.stale_members(index, seconds) if self._raft is not None and seconds else {}
        )

    # Members

    def members(self) -> tuple[Member, ...]:
        """The members as this node sees them, itself first; only itself before it has joined."""
        raft = self._raft
        newest = self._newest_index()
        own = Member(
            name=self.settings.name,
            role=self._role(),
            reachable=True,
            applied=0 if raft is None else raft.applied,
            lag=max(0, newest - self.store.applied) if self.replica else 0,
            replica=self.replica,
            address=format_address(self._at),
            version=self.settings.version,
            schema=self.schema.number,
        )
        if raft is None:
            return (own,)
        configuration = raft.configuration
        reachable = raft.peers.reachable() | (raft.peers.live_peers() - raft.neighbors)
        others = []
        for member in sorted(configuration.members - {raft.member}, key=name_of):
            replica = member in configuration.replicas
            role = "replica" if replica else "leader" if self._leader == member else "follower"
            at = raft.peers.applied.get(member, 0)
            hello = self._versions.hellos.get(member)
            where = format_address(self._book.addresses.get(member, ("", 0)))
            version, schema = ("", 0) if hello is None else (hello.version, hello.schema)
            lag = max(0, newest - at)
            others.append(
                Member(
                    name_of(member),
                    role,
                    member in reachable,
                    at,
                    lag,
                    where,
                    version,
                    schema,
                    first_release=hello is not None and not hello.speaks,
                    replica=replica,
                )
            )
        return (own, *others)

    def _newest_index(self) -> int:
        """The highest index known to be committed. A lagging replica learns it from pings."""
        raft = self._raft
        if raft is None:
            return 0
        reported = [raft.peers.applied.get(one, 0) for one in raft.others] if raft.replica else []
        return max([raft.commit, *reported])

    def voters(self) -> tuple[Member, ...]:
        """The members that count toward a quorum."""
        return tuple(member for member in self.members() if not member.replica)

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
        await self._require_membership().check_departure(self.raft, self._member_name(name), action)

    async def promote(self, name: str, *, voters: frozenset[str] | None = None) -> None:
        """Turn a replica that has caught up into a voter. Raises the errors of `remove`."""
        await self._require_membership().set_role(
            self._member_name(name), replica=False, voters=voters
        )
        with suppress(NoLeader):  # the change is committed
            await self.store.barrier()

    async def demote(self, name: str, *, voters: frozenset[str] | None = None) -> None:
        """Turn a voter into a replica. A leader steps down first. Raises the errors of `remove`."""
        await self._require_membership().set_role(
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
        membership = self._require_membership()
        hello, peer_state = await membership.query_state(address)
        if hello.name == self.settings.name:
            raise NotJoined(f"the target node is also named {hello.name}: names must differ")
        if peer_state.fresh:
            raise NotJoined(f"{hello.name} is not part of a cluster yet")
        if peer_state.challenge and (reason := self.check_challenge(peer_state.challenge)):
            raise NotJoined(f"cannot join {hello.name}: {reason}")
        replica = self.settings.replica if replica is None else replica
        book = await membership.fetch(address, self.settings.room, replica=replica)
        self._book.update(book | peer_state.members | {hello.member: address})
        if raft is None:
            await self.begin()

    async def leave(self, *, voters: frozenset[str] | None = None) -> None:
        """Leave the cluster. The data is moved to `left/` when the node is closed.

        Raises the errors of `remove`.
        """
        if self.raft.alone:
            raise NotJoined(f"{self.settings.name} is the only member of its cluster")
        if not self.removed:
            await self._require_membership().remove(name_of(self.raft.member), voters=voters)
        self._left = True
        self._mark_removed()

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
        self._starting_over = True
        self._left = self.removed  # a removed node still has the old cluster's data

    async def drain(self) -> None:
        """Hand over leadership now and after every election, until `undrain`. Raises OSError."""
        await asyncio.to_thread(markers.write, self.settings.directory, markers.DRAINED)
        self.drained = True
        await self._yield_leadership()

    async def undrain(self) -> None:
        """Allow this node to lead again. Raises OSError."""
        await asyncio.to_thread(markers.clear, self.settings.directory, markers.DRAINED)
        self.drained = False

    async def _yield_leadership(self) -> None:
        """Transfer leadership to a member that is not drained; a drained one would pass it back."""
        for member in sorted(self.voters()[1:], key=lambda each: each.lag):
            address = self._resolve(member.name)
            if not (self.leading and member.reachable and address):
                continue
            with suppress(ClusterError, OSError):
                _, peer_state = await self._require_membership().query_state(address)
                if not peer_state.drained and self.leading:
                    await self.transfer(member.name)

    def _mark_removed(self) -> None:
        self.removed = self.former_member = True
        try:
            markers.write(self.settings.directory, markers.FORMER_MEMBER, self.raft.member)
        except OSError as error:
            log.error("cannot record that this node is no longer a member: %s", error)
        self.store.invalidate_all(self.store.applied)  # subscribers drop what they have cached

    async def resynchronize(
        self, reason: str, source: Address | None = None, *, abandon: bool = False
    ) -> None:
        """Suspend this node. Its next open sets its data aside and copies the leader's.

        That needs a leader among the other members. With `abandon`, it joins the cluster of one of
        `find_restored_peers` instead. Raises OSError.
        """
        directory, identity = self.settings.directory, self.raft.journal.identity
        self._suspend(f"resynchronizing, because {reason}")
        try:
            await asyncio.to_thread(
                resync.request, directory, reason, identity, source, abandon=abandon
            )
        finally:
            self.reopen_requested.set()

    async def rebuild(self) -> None:
        """Resynchronize on an operator's request. Raises NotJoined, NoLeader, OSError."""
        rebuild.require_source(self.members(), self.integrity.differing)
        if self.leading:
            await self.transfer()
        await self.store.barrier()  # proves that another member leads a majority
        # If a majority set their tables aside, no leader could be elected again. Each voter reports
        # its intention before it queries the others, so concurrent rebuilds cannot miss each other.
        self._rebuild_requests += 1
        try:
            names = [member.name for member in self.members()[1:] if not member.replica]
            able = await asyncio.gather(*map(self._can_vote, names))
            unavailable = [name for name, can in zip(names, able, strict=True) if not can]
            rebuild.require_source(self.members(), self.integrity.differing, unavailable)
            await asyncio.to_thread(rebuild.delete_earlier_files, self.settings.directory)
            await self.resynchronize(rebuild.REQUESTED)
        finally:
            self._rebuild_requests -= 1

    async def _can_vote(self, name: str) -> bool:
        """Whether another voter responds now, and is not being rebuilt."""
        if (address := self._resolve(name)) is not None:
            with suppress(OSError, TimeoutError, LinkRefused):
                peer, state = await self._require_membership().query_state(address)
                return peer.member in self.voter_ids and not state.rebuilding
        return False

    @property
    def ancestors(self) -> tuple[str, ...]:
        """The IDs of the clusters from which this one was restored or recovered, oldest first."""
        return () if self._raft is None else self._raft.history.ancestors

    async def find_restored_peers(self) -> dict[str, Address]:
        """The discovered or known nodes, by name, whose cluster was restored from another one's data.

        A node that left a cluster finds none, because it must not return automatically.
        """
        discovery, cluster = self.settings.discovery, self.raft.journal.identity.cluster
        if discovery is None or (self.settings.directory / recovery.ALONE).exists():
            return {}
        found = {}
        addresses = {(p.host, p.port) for p in await discovery.peers() if p.port}
        addresses |= {at for one in self.raft.others if (at := self._book.addresses.get(one))}
        connected = {self._book.addresses.get(one) for one in self.raft.peers.reachable()}
        for address in addresses - connected - {self._at}:
            with suppress(OSError, TimeoutError, LinkRefused):
                peer, _ = await self._require_membership().query_state(address)
                if resync.is_unrelated_restore(peer, cluster):
                    found[peer.name] = address
        return found

    async def find_other_clusters(self, wait_s: float) -> list[OtherCluster]:
        """The discovered nodes that belong to another cluster."""
        discovery, peers = self.settings.discovery, []
        if discovery is None or self._membership is None:
            return []
        with suppress(TimeoutError):
            async with asyncio.timeout(wait_s):
                peers = await discovery.peers()
        addresses = ((each.host, each.port) for each in peers)
        return await other_clusters.query(self._membership, self._hello(), addresses, wait_s)

    async def find_successors(self, wait_s: float) -> list[OtherCluster]:
        """The restored or recovered copies of this cluster that have a voter's name and address.

        A replica's machine is too likely to be reused for a drill.
        """
        raft, own = self._raft, self._hello()
        if raft is None or self._membership is None:
            return []
        absent = raft.voters - {raft.member} - raft.peers.reachable()
        names = {at: name_of(each) for each in absent if (at := self._book.addresses.get(each))}
        return [
            each
            for each in await other_clusters.query(self._membership, own, names, wait_s)
            if each.may_succeed(own) and each.peer.name == names[each.peer.host, each.peer.port]
        ]

    def set_aside(self) -> dict[str, str]:
        """The directories with the data from before a resynchronization, and each one's reason."""
        return resync.list_set_aside(self.settings.directory)

    def _suspend(self, reason: str) -> None:
        if not self.suspended:
            log.error("this node stops serving: %s", reason)
            self.suspended = reason
            self.streams.suspended = f"{self.settings.name} is suspended: {reason}"
            self.raft.suspend()
            self.store.invalidate_all(self.store.applied)  # subscribers drop what they have cached

    async def remove(self, name: str, *, voters: frozenset[str] | None = None) -> None:
        """Remove another member, if a majority of the remaining voters responds.

        Raises NotJoined or NoLeader if nothing was changed, and otherwise OutcomeUnknown.
        """
        if name == self.settings.name:
            raise NotJoined(f"{name} is this node: use leave")
        membership = self._require_membership()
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
        await self._require_membership().transfer(name and self._member_name(name))

    @property
    def member_name(self) -> str:
        """The name by which the other members know this node."""
        return self._member_name(self.settings.name)

    def _member_name(self, name: str) -> str:
        """The name by which the cluster knows a node. Older releases let a member change its own."""
        if name != self.settings.name or self._opened is None:
            return name
        return name_of(self._opened.journal.identity.member)

    def _require_membership(self) -> Membership:
        if self._membership is None:
            raise NotJoined("clustering is not configured: this node has no secret or bind address")
        return self._membership

    # State

    def status(self) -> Status:
        """Return this node's status from local state, without network requests."""
        raft = self._raft
        leader = None if self._leader is None else name_of(self._leader)
        return Status(
            node=self.settings.name,
            cluster="" if self._opened is None else self._opened.journal.identity.cluster,
            version=self.settings.version,
            role=self._role(),
            leader=leader,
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
            refused={} if self._streams is None else self._streams.refused,
            replica=self.replica,
            staleness=self.staleness,
            suspended=self.suspended,
            duplicates={} if self._duplicates is None else self._duplicates.reported,
            conflicts=tuple(sorted(map(name_of, raft.divergence.conflicts.copy() if raft else ()))),
        )

    @property
    def _leader(self) -> str | None:
        """The leader's ID; None if there is no leader or it is unreachable."""
        return None if self._raft is None or self._raft.cut_off else self._raft.leader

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
        return self._role() == "leader"

    def _role(self) -> str:
        raft = self._raft
        if raft is None or not raft.standing:
            return "joining"
        if raft.replica:
            return "replica"
        if raft.leading:
            return "leader"
        return "candidate" if raft.leader is None else "follower"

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
            if self._streams is not None:
                await self._streams.close()
            if self._raft is not None:
                await asyncio.to_thread(self._raft.stop)
            try:
                with suppress(DiskReadOnly):  # what was acknowledged is durable already
                    (self._opened or self._rows).close()
                if self._left:
                    self._abandon()
                if self._starting_over:
                    markers.clear(self.settings.directory, markers.FORMER_MEMBER)
            finally:
                os.close(self._lock)

    def _abandon(self) -> None:
        directory = self.settings.directory
        # Without the marker, the empty cluster of the next start would look healthy.
        markers.write(directory, markers.FORMER_MEMBER, self.raft.member)
        book = self._book.addresses
        others = self.raft.members - {self.raft.member}
        save_former_peers(directory, {name_of(one): book.get(one, ("", 0)) for one in others})
        recovery.archive_data(directory)

    # Incoming connections

    async def _listen(self) -> None:
        settings = self.settings
        if settings.secret is None or settings.bind is None:
            return
        self._streams = Streams(
            settings.secret,
            hello=self._hello,
            refuses=self._rejection_reason,
            resolve=self._resolve,
            on_raft=self._on_raft,
        )
        self._membership = Membership(_LocalNode(self, self._streams), self._versions)
        host, port = await self._streams.listen(settings.bind)
        self._at = (settings.advertise or host, port)

    def _hello(self) -> Hello:
        identity = None if self._opened is None else self._opened.journal.identity
        member = self._incarnation if self._resync is None else self._resync.identity.member
        return Hello(
            cluster="" if identity is None else identity.cluster,
            member=member if identity is None else identity.member,
            name=self.settings.name,
            version=self.settings.version,
            schema=self.schema.number,
            speaks=PROTOCOL,
            words=log_entries.VERSION,
            address=self._at,
            process=self._incarnation,
            ancestors=self.ancestors,
        )

    def _rejection_reason(self, peer: Hello) -> tuple[str, bool]:
        own = self._hello()
        if not own.cluster:
            return f"{own.name} is not part of a cluster yet", False
        if peer.cluster != own.cluster:
            return f"{peer.name} is not part of the cluster of {own.name}", False
        return self._versions.rejection_reason(peer), False

    def _resolve(self, who: str) -> Address | None:
        return self._book.resolve(who, frozenset() if self._raft is None else self._raft.members)

    def _on_raft(self, link: Link) -> None:
        if self._mesh is None or self.closed:
            close_socket(link.socket)
        else:
            self._mesh.register_link(link)

    async def begin(self) -> None:
        """Start Raft on a fresh node, from downloaded data or as a new single-member cluster."""
        opened = await _reconcile(self.settings)
        empty, self._rows = self._rows, opened.state
        await self._start(opened)
        empty.close()
        shutil.rmtree(self.settings.directory / EMPTY)
        (self.settings.directory / recovery.PROMISE).unlink(missing_ok=True)
        self.waits_for = ""

    async def _start(self, opened: OpenData) -> None:
        former_address, copy = self._book.addresses.get(opened.journal.identity.member), ""
        if self._streams is not None:
            copy = await duplicates.detect_copy(opened, self._streams, self._book, self._hello())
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
        self.integrity.attach(opened.state, opened.snapshots, self._streams)
        opened.snapshots.addresses = lambda: dict(self._book.addresses)
        for change in opened.journal.changes.values():
            # The address book is newer than the log: a member may have moved since it joined.
            is_unlisted = change.member in raft.members - self._book.addresses.keys()
            if change.kind == REMOVE or is_unlisted:
                self._on_members(change)
        former = markers.read(settings.directory, markers.FORMER_MEMBER)
        self.removed = former == raft.member or (self.removed and not raft.standing)
        self.former_member = self.removed or former is not None
        if self._resync is not None:  # in another cluster, it has never acknowledged an entry
            before, identity = self._resync.identity, opened.journal.identity
            raft.abstains = (before.cluster, before.member) == (identity.cluster, identity.member)
        self._raft = raft
        store.attach(raft, opened.state)
        if self._streams is not None:
            own = self._hello()
            found = Duplicates(raft, self._streams, self._book, own, former_address, self._suspend)
            self._duplicates = found
            self._spawn(found.announce())
            if copy:
                found.yield_identity(copy)
            else:
                self._book.update({raft.member: self._at})
            earlier = update_former_addresses(settings.directory, former_address, self._at)
            announcements = Announcements(raft, self._require_membership(), self._book, earlier)
            self._mesh = ConnectionManager(
                raft,
                self._streams,
                self._book,
                settings.discovery,
                self._versions.admit,
                announcements.confirm_move if settings.discovers_other_clusters else None,
            )
            self._spawn(self._mesh.run())
        raft.start()
        if raft.sole_voter and not raft.suspended:
            await self._wait_for_leadership()
        if raft.alone or (raft.sole_voter and self._streams is None):
            await store.raise_entry_version(log_entries.automatic_version(log_entries.VERSION))
            await migrate(store, opened.state, self.snapshot)
        if self._streams is not None:
            raft.contact.load_lease_time(self.settings.directory / CONTACT)
            self._spawn(self._watch(raft))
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
                self._mark_removed()
            self.removed = self.removed or own
        elif change.kind == FORGET:
            if self._raft is not None and change.member != self._raft.member:
                self._book.forget(change.member)
                if not self._raft.has_wire(change.member):
                    self._versions.hellos.pop(change.member, None)
        else:
            self._book.update({change.member: (change.host, change.port)})

    async def _watch(self, raft: Raft) -> None:
        """Maintenance loop: joining, removal, replica expiry, versions and draining."""
        lost_since = outside_at = self._loop.time()
        healthy = False
        while True:
            await asyncio.sleep(WATCH_SECONDS * (HEALTHY_WATCH_FACTOR if healthy else 1))
            healthy = self._is_healthy(raft)
            now = self._loop.time()
            with suppress(OSError):  # repeated later
                await self._watch_history(raft)
            if raft.suspended:
                continue
            raft.contact.save_lease_time(self.settings.directory / CONTACT)
            if raft.quorum and raft.standing:
                self.waits_for = ""
            if raft.quorum or raft.leading:
                lost_since = now
            if raft.quorum and raft.leading:
                self._expire_replicas(raft, now)
                await self._raise_versions(raft)
            self._versions.disconnect_outdated(raft)
            if self.drained and raft.ready:
                await self._yield_leadership()
            if not (self.removed and raft.standing and raft.quorum) or self._left:
                outside_at = now
            elif now - outside_at > LOST_SECONDS:
                self._reinstate()
            if not raft.standing and not self.removed:
                with suppress(NoLeader, OSError, TimeoutError, LinkRefused):
                    await self._request_membership(raft)
            if (
                (raft.standing or raft.replica)
                and now - lost_since > LOST_SECONDS
                and not self.removed
            ):
                lost_since = now
                await self._check_removal(raft)

    def _is_healthy(self, raft: Raft) -> bool:
        return (
            raft.quorum
            and raft.standing
            and raft.neighbors <= raft.peers.reachable()
            and not (self.drained or self.removed or self._resync)
            and self.store.entry_version >= log_entries.automatic_version(log_entries.VERSION)
        )

    async def _watch_history(self, raft: Raft) -> None:
        if self._resync is not None and raft.lease_valid:
            raft.abstains = False
            resync.finish(self.settings.directory)
            self._resync = None
        if not raft.suspended and (leader := raft.divergence.overruling_leader()) is not None:
            reason = f"its history diverged from that of the leader {name_of(leader)}"
            await self.resynchronize(reason, self._book.addresses.get(leader))

    def _reinstate(self) -> None:
        """A leader still counts this member: its removal was misreported or never committed."""
        with suppress(OSError):
            markers.clear(self.settings.directory, markers.FORMER_MEMBER)
            self.removed = self.former_member = False
            log.warning("%s is still a member of its cluster", self.settings.name)

    async def _request_membership(self, raft: Raft) -> None:
        try:
            await self._require_membership().request_membership(raft.journal.last_index)
            self.waits_for = ""
        except NotJoined as error:
            self.waits_for = str(error)
            log.warning("not a member yet: %s", error)

    async def _check_removal(self, raft: Raft) -> None:
        """Query the voters for whether this node is still a member. An expired replica rejoins."""
        known = [at for one in sorted(raft.others) if (at := self._book.addresses.get(one))]
        discovery = self.settings.discovery if raft.replica else None
        # Every voter may have been replaced during a long absence.
        found = [] if discovery is None else [(p.host, p.port) for p in await discovery.peers()]
        successor, cluster_responds = None, False
        found += [at for one in sorted(raft.replicas) if (at := self._book.addresses.get(one))]
        for address in dict.fromkeys(known + found if raft.replica else known):
            if raft.quorum:
                return
            with suppress(OSError, TimeoutError, LinkRefused):
                peer, peer_state = await self._require_membership().query_state(
                    address, raft.applied
                )
                is_trusted = resync.may_follow(self.settings, self._book, address)
                if peer.member in raft.members and not is_trusted:
                    continue  # it may be a clone; the connection manager follows a move
                ours = peer.cluster == raft.journal.identity.cluster
                cluster_responds |= ours and peer.member not in raft.replicas | {raft.member}
                if raft.replica and raft.journal.identity.cluster in peer.ancestors:
                    if is_trusted:
                        successor = address
                    continue
                if ours and raft.replica and not peer_state.out and self._mesh is not None:
                    await self._mesh.connect_to_leader(peer_state.leader, peer_state.members)
                if not peer_state.out or not (ours or address in known):
                    continue
                # Removals are recorded reliably only since replicas were enabled.
                if (
                    peer_state.may_rejoin
                    and self.store.entry_version >= log_entries.REPLICAS_VERSION
                ):
                    if await self._rejoin(raft, address):
                        return
                    continue
                log.warning("%s was removed from its cluster", self.settings.name)
                self._mark_removed()
                return
        if successor is not None and not cluster_responds and not raft.peers.reachable():
            with suppress(OSError):
                await self.resynchronize("its cluster was restored or recovered", successor)

    async def _rejoin(self, raft: Raft, address: Address) -> bool:
        try:
            await self._require_membership().rejoin(raft, address)
        except NotJoined as error:
            self.waits_for = str(error)
            log.warning("this replica has expired and cannot rejoin; will retry: %s", error)
            return False
        self.waits_for = ""
        return True

    def _expire_replicas(self, raft: Raft, now: float) -> None:
        configuration = raft.configuration
        self._expiry.observe(configuration, raft.peers.reachable(), raft.term, now)
        if (change := self._expiry.next_change(configuration)) is not None:
            if change.kind == EXPIRE:
                log.info("removing the absent replica %s", change.member)
            raft.change(change, lambda done: None)  # after a failure, it is still due

    async def _raise_versions(self, raft: Raft) -> None:
        assert self._opened is not None
        await self._versions.upgrade(raft, self._opened.state, self._expiry.absent_seconds)

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        task.add_done_callback(_log_task_failure)
        self._tasks.append(task)

    # Former names, kept for API compatibility.
    believes = allows_stale_reads
    late = stale_members
    belongs = has_cluster
    caught_up = wait_until_caught_up


class _LocalNode:
    """Adapts a Node to the interface that `membership` needs."""

    def __init__(self, node: Node, streams: Streams) -> None:
        self._node = node
        self.streams = streams

    @property
    def raft(self) -> Raft | None:
        return self._node._raft

    @property
    def name(self) -> str:
        return self._node.settings.name

    @property
    def process(self) -> str:
        return self._node._incarnation

    @property
    def directory(self) -> Path:
        return self._node.settings.directory

    @property
    def schema_number(self) -> int:
        return self._node.store.schema_number

    @property
    def drained(self) -> bool:
        return self._node.drained

    @property
    def join_refusal(self) -> str:
        node = self._node
        return "no longer a member of its cluster" if node.former_member else node.join_refusal

    def report_to(self, peer: Hello | None) -> bytes:
        is_other = peer is not None and peer.cluster != self._node._hello().cluster
        return self._node.report() if is_other else b""

    def join_challenge(self) -> bytes:
        return self._node.join_challenge()

    @property
    def former_peers(self) -> dict[str, Address]:
        return self._node._former_peers

    @property
    def rebuilding(self) -> bool:
        node = self._node
        return bool(node._rebuild_requests or node.suspended or node._resync)

    @property
    def replica(self) -> bool:
        node = self._node  # a resynchronizing voter must not form a cluster either
        return node.replica or (node._raft is None and node._resync is not None)

    @property
    def entry_version(self) -> int:
        return self._node.store.entry_version

    @property
    def addresses(self) -> dict[str, Address]:
        return self._node._book.addresses

    async def snapshot(self) -> Path:
        return await self._node.snapshot()


async def _reconcile(settings: NodeSettings) -> OpenData:
    try:
        return await asyncio.to_thread(
            recovery.reconcile,
            settings.directory,
            settings.name,
            map_size=settings.map_size,
            room=settings.room,
        )
    except recovery.TablesLost:
        raise
    except Damaged as error:
        raise Damaged(f"{error}. {RECOVERY_HINT}") from error


def _log_task_failure(task: asyncio.Task[None]) -> None:
    if not task.cancelled() and (error := task.exception()) is not None:
        log.error("cluster background task failed", exc_info=error)


def _resolve(future: asyncio.Future[int | None], index: int | None) -> None:
    if not future.done():
        future.set_result(index)
