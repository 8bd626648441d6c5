"""Membership operations: form, join, leave, remove, change roles and transfer leadership.

Requests use the `members` stream, which accepts any node that has the secret. A joining node first
copies a snapshot and the entries after it, starts with that data, and only then becomes a member.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final, Protocol, TypeVar

import msgspec

from cluster.configuration import (
    ADD,
    ADD_REPLICA,
    EXPIRE,
    REMOVE,
    Configuration,
    MemberChange,
    name_of,
)
from cluster.consensus.raft import Raft
from cluster.consensus.snapshots import Meta, load, new_digest
from cluster.errors import DECODE_ERRORS, LinkRefused, NoLeader, NotJoined, OutcomeUnknown
from cluster.maintenance import recovery
from cluster.membership import roles
from cluster.membership.membership_messages import (
    AddReplica,
    AddVoter,
    Done,
    Entries,
    Fetch,
    FetchAsReplica,
    FetchEntries,
    NodeState,
    Promise,
    Rejection,
    Remove,
    Reply,
    Request,
    SetRole,
    StateRequest,
    Transfer,
    decode_reply,
    decode_request,
    encode,
    send_request,
)
from cluster.membership.promises import load_promise, save_promise
from cluster.membership.versions import Versions
from cluster.transport.handshake import Address, Hello, format_address
from cluster.transport.streams import FrameReader, FrameWriter, Streams

log = logging.getLogger("cluster.membership")

T = TypeVar("T")

SERVICE: Final = "members"
PIECE_BYTES: Final = 512 << 10
ENTRIES_BYTES: Final = 256 << 10
COPY_LAG_MAX: Final = 64
"""A joining node stops copying when it is at most this many entries behind the leader."""
BEHIND_MAX: Final = 5000
"""How many entries a new member may be behind when it is added; it catches up within moments."""
DEADLINE_SECONDS: Final = 8.0
REQUEST_SECONDS: Final = 2.0
TRANSFER_ATTEMPTS: Final = 3
TRANSFER_POLLS: Final = 4
RETRY_SECONDS: Final = 0.25
STALLED_COPY_SECONDS: Final = 300.0
"""The leader abandons the copy for a joining node that makes no progress for this long."""
PROBE_SECONDS: Final = 5.0
PROBE_FAILURES_MAX: Final = 5
"""A joining node abandons a stalled copy when the leader has missed this many probes in a row."""
CHANGE_IN_PROGRESS: Final = Rejection(
    "another membership change is in progress", again=True, uncertain=False
)
NOT_COMMITTED: Final = Rejection("the change is not committed yet", again=True, uncertain=True)
VOTERS_CHANGED: Final = Rejection("the voters changed during this operation: run it again")


class LocalNode(Protocol):
    """The local node, as membership operations use it."""

    streams: Streams

    @property
    def raft(self) -> Raft | None:
        """The node's Raft instance; None until it belongs to a cluster."""

    @property
    def name(self) -> str: ...
    @property
    def process(self) -> str: ...
    @property
    def directory(self) -> Path: ...
    @property
    def drained(self) -> bool:
        """Whether the operator drained this node, so that it avoids leadership."""

    @property
    def join_refusal(self) -> str:
        """Why this node's data is not the one to join, as for a former member; empty if it is."""

    def report_to(self, peer: Hello | None) -> bytes:
        """The application's report if `peer` belongs to another cluster; otherwise empty."""

    def join_challenge(self) -> bytes:
        """The application's value by which a new node checks that it can use this data."""

    @property
    def former_peers(self) -> dict[str, Address]:
        """The other members of the cluster that this node left, until it joins one."""

    @property
    def rebuilding(self) -> bool:
        """Whether this node is resynchronizing, or is checking whether it may."""

    @property
    def replica(self) -> bool:
        """Whether this node is a replica, or is going to join as one."""

    @property
    def addresses(self) -> dict[str, Address]:
        """The known cluster address of each member."""

    async def snapshot(self) -> Path:
        """Take a snapshot and return its directory."""


class Membership:
    """Sends and serves membership requests."""

    def __init__(self, node: LocalNode, versions: Versions) -> None:
        self._node = node
        self._versions = versions
        node.streams.serve(SERVICE, self._serve, open=True)

    @property
    def process(self) -> str:
        """The `Hello.process` of this node."""
        return self._node.process

    # Outgoing requests

    async def query_state(self, target: Address, index: int = 0) -> tuple[Hello, NodeState]:
        """Query the state of the node at an address. Raises OSError, TimeoutError, LinkRefused."""
        async with (
            asyncio.timeout(REQUEST_SECONDS),
            self._node.streams.meet(target, SERVICE) as met,
        ):
            peer, reader, writer = met
            reply = await send_request(reader, writer, StateRequest(index))
        if not isinstance(reply, NodeState):
            raise LinkRefused(f"{peer.name} does not report its state")
        return peer, reply

    async def reaches(self, member: str, address: Address) -> bool:
        """Whether a new connection to an address leads to the member with this ID or name."""
        try:
            peer, _ = await self.query_state(address)
        except (OSError, LinkRefused):
            return False
        return member in (peer.member, name_of(peer.member))

    async def accepts_handshake(self, name: str, address: Address) -> bool:
        """Like `reaches`, with the handshake's longer deadline, which a busy member also meets."""
        try:
            async with self._node.streams.meet(address, SERVICE) as (peer, _, _):
                return name in (peer.member, name_of(peer.member))
        except (OSError, LinkRefused):
            return False

    async def request_promise(self, target: Address) -> bool:
        """Request a fresh node's promise to let this node form the cluster. True if granted."""
        async with (
            asyncio.timeout(REQUEST_SECONDS),
            self._node.streams.meet(target, SERVICE) as (peer, reader, writer),
        ):
            self._require_supported(peer)
            return isinstance(await send_request(reader, writer, Promise()), Done)

    async def fetch(
        self, target: Address, room: Callable[[int], bool], *, replica: bool
    ) -> dict[str, Address]:
        """Download the leader's data into a staging directory, which the next start adopts.

        Returns the members' addresses. Raises OSError, TimeoutError, NotJoined.
        """
        member = f"{secrets.token_hex(8)}/{self._node.name}"
        for _ in range(5):
            async with self._node.streams.meet(target, SERVICE) as (peer, reader, writer):
                request = FetchAsReplica() if replica else Fetch()
                self._require_supported(peer, is_joining=True)
                await writer.write(encode(request))
                first = await self._wait_for_source(peer, target, reader.read()) or b""
                reply = decode_reply(first)
                if reply is None:
                    meta = _meta(first)
                    if not room(2 * meta.size):
                        raise NotJoined(
                            f"not enough disk space: joining needs {2 * meta.size} bytes"
                        )
                    await self._copy(meta, member, peer, target, reader, writer, replica=replica)
                    return meta.addresses | {peer.member: peer.address}
            if not isinstance(reply, Rejection) or reply.leader is None:
                raise NotJoined(
                    reply.why
                    if isinstance(reply, Rejection)
                    else f"unexpected response from {peer.name}"
                )
            target = reply.leader
        raise NotJoined("the members do not agree on a leader: try again")

    async def request_membership(self, index: int) -> None:
        """Request that the leader add this node, in the role that it joined with.

        Raises NotJoined after a permanent rejection, NoLeader, OSError.
        """
        await self._send_to_leader(AddReplica() if self._node.replica else AddVoter(index))

    async def rejoin(self, raft: Raft, target: Address) -> None:
        """Request through `target` that this expired replica be added again.

        Raises NotJoined, OSError, LinkRefused.
        """

        def record(done: Callable[[None, int], None]) -> None:
            # Catching up replays the expiry, during which this node must not ask to be a voter.
            raft.journal.join_as_replica()
            done(None, 0)

        await _await(lambda done: raft.call(lambda: record(done)))
        if isinstance(reply := await self._send_request(target, AddReplica(), []), Rejection):
            raise NotJoined(reply.why)

    async def set_role(
        self, name: str, *, replica: bool, voters: frozenset[str] | None = None
    ) -> None:
        """Promote or demote a member. Raises NotJoined, NoLeader, OutcomeUnknown."""
        await self._request_change(SetRole(name, replica, voters))

    async def remove(self, name: str, *, voters: frozenset[str] | None = None) -> None:
        """Remove a member. Raises NotJoined, NoLeader, OutcomeUnknown."""
        raft = self._node.raft
        if raft is not None and raft.standing:  # without a quorum, no leader would name the cause
            await self.check_departure(raft, name, "remove")
        await self._request_change(Remove(name, voters))

    async def check_departure(self, raft: Raft, name: str, action: str) -> None:
        """Raise NotJoined or NoLeader unless a majority of the other voters responds to this node."""
        for member in _named(raft.voters, name):
            try:
                await roles.check_departure(raft, member, action)
            except NotJoined as error:
                if raft.quorum:
                    raise
                raise NoLeader(str(error)) from error

    async def _request_change(self, request: Remove | SetRole) -> None:
        """Send a change to the leader. Only OutcomeUnknown leaves open whether it took effect."""
        raft = self._node.raft
        if raft is not None and _is_outdated(request, raft.configuration):
            raise NotJoined(VOTERS_CHANGED.why)
        replies: list[Reply | None] = []
        try:
            await self._send_to_leader(request, replies)
        except (NotJoined, NoLeader) as error:
            if any(map(_may_take_effect, replies)):
                raise OutcomeUnknown(f"the leader did not confirm the change: {error}") from error
            raise

    async def transfer(self, name: str | None) -> None:
        """Transfer leadership. Raises NotJoined, also if another member is elected, or NoLeader."""
        for _ in range(TRANSFER_ATTEMPTS):  # a leader reports success whichever member is elected
            await self._send_to_leader(Transfer(name))
            for _ in range(TRANSFER_POLLS):  # this node can learn the result after the reply
                leader = self._node.raft.leader if self._node.raft else None
                if name is None or (leader is not None and name_of(leader) == name):
                    return
                await asyncio.sleep(RETRY_SECONDS)
        raise NotJoined(f"{name} did not become the leader: try again, or name another voter")

    async def _send_to_leader(
        self, request: Request, replies: list[Reply | None] | None = None
    ) -> None:
        """Send a request to the current leader, and retry until success, rejection or timeout.

        `replies` collects the reply to each attempt that was sent, or None if it was lost.
        """
        loop = asyncio.get_running_loop()
        deadline = loop.time() + DEADLINE_SECONDS
        replies = [] if replies is None else replies
        while loop.time() < deadline:
            raft = self._node.raft
            reply: Reply | None = None
            if raft is not None and raft.leading:
                reply = await self._handle(request, None)
                replies.append(reply)
            else:
                for target in self._leader_first():
                    with suppress(OSError, TimeoutError, LinkRefused):
                        reply = await self._send_request(target, request, replies)
                        break
            if isinstance(reply, Done):
                return
            if isinstance(reply, Rejection) and not reply.again:
                raise NotJoined(reply.why)
            await asyncio.sleep(RETRY_SECONDS)
        raise NoLeader("timed out waiting for a leader")

    async def _send_request(
        self, target: Address, request: Request, replies: list[Reply | None]
    ) -> Reply:
        async with asyncio.timeout(DEADLINE_SECONDS):
            reply = await self._exchange(target, request, replies)
            if isinstance(reply, Rejection) and reply.leader is not None and reply.leader != target:
                reply = await self._exchange(reply.leader, request, replies)
        return reply

    async def _exchange(
        self, target: Address, request: Request, replies: list[Reply | None]
    ) -> Reply:
        async with self._node.streams.meet(target, SERVICE) as (peer, reader, writer):
            self._require_supported(peer)
            replies.append(None)
            reply = replies[-1] = await send_request(reader, writer, request)
            return reply

    def _require_supported(self, peer: Hello, *, is_joining: bool = False) -> None:
        if reason := self._versions.unsupported_reason(peer, is_joining=is_joining):
            raise NotJoined(reason)

    def _leader_first(self) -> list[Address]:
        raft, book = self._node.raft, self._node.addresses
        if raft is None:
            return []
        order = [raft.leader, *sorted(raft.others)]
        found = [book[one] for one in order if one is not None and one in book]
        return list(dict.fromkeys(found))

    async def _copy(
        self,
        meta: Meta,
        member: str,
        source: Hello,
        address: Address,
        reader: FrameReader,
        writer: FrameWriter,
        *,
        replica: bool,
    ) -> None:
        wait = partial(self._wait_for_source, source, address)
        copy = await asyncio.to_thread(
            recovery.JoinCopy, self._node.directory, meta, member, replica=replica
        )
        try:
            while piece := await wait(reader.read()):
                await asyncio.to_thread(copy.write, piece)
            await asyncio.to_thread(copy.end)
            while True:
                reply = await wait(send_request(reader, writer, FetchEntries(copy.last_index + 1)))
                if not isinstance(reply, Entries):
                    raise NotJoined("the leader changed during the copy: try again")
                await asyncio.to_thread(copy.add, reply.entries)
                if reply.commit - copy.last_index <= COPY_LAG_MAX:
                    break
            await asyncio.to_thread(copy.finish)
        finally:
            await asyncio.to_thread(copy.close)

    async def _wait_for_source(self, source: Hello, address: Address, response: Awaitable[T]) -> T:
        """Await a response for as long as the source's process is alive. Raises TimeoutError.

        A machine that loses power never closes its connections. A fixed timeout would also abort
        the snapshot of a large database.
        """
        task, failures = asyncio.ensure_future(response), 0
        try:
            while failures < PROBE_FAILURES_MAX:
                await asyncio.wait([task], timeout=PROBE_SECONDS)
                if task.done():
                    return task.result()
                failures += 1
                with suppress(OSError, LinkRefused):
                    peer, _ = await self.query_state(address)
                    if peer.process == source.process:
                        failures = 0
            raise TimeoutError(f"{source.name} stopped responding during the copy: try again")
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)  # before its socket is closed

    # Incoming requests

    async def _serve(self, peer: Hello, reader: FrameReader, writer: FrameWriter) -> None:
        while (frame := await reader.read()) is not None:
            request = decode_request(frame)
            if isinstance(request, Fetch) and self._join_rejection(peer) is None:
                await self._serve_copy(reader, writer)
                return
            reply: Reply = Rejection("this version does not support the request")
            if request is not None:
                reply = await self._handle(request, peer)
            if isinstance(request, FetchAsReplica) and isinstance(reply, Done):
                await self._serve_copy(reader, writer)
                return
            await writer.write(encode(reply))

    async def _handle(self, request: Request, peer: Hello | None) -> Reply:
        match request:
            case StateRequest(index):
                return self._report_state(peer, index)
            case Promise():
                return self._promise(peer)
            case Fetch() | AddVoter() if (refused := self._join_rejection(peer)) is not None:
                return refused
        if (refused := self._redirect_to_leader()) is not None:
            return refused
        try:
            return await self._handle_as_leader(request, peer)
        except (NotJoined, NoLeader) as error:
            return Rejection(str(error), again=isinstance(error, NoLeader))
        except TimeoutError:
            return Rejection("the leader is too busy to respond", again=True)

    async def _handle_as_leader(self, request: Request, peer: Hello | None) -> Reply:
        raft = self._node.raft
        assert raft is not None
        match request:
            case FetchAsReplica():
                if (refused := self._join_rejection(peer, replica=True)) is not None:
                    return refused
                await self._versions.enable_replicas()
                return Done()
            case AddReplica() if peer is not None:
                return await self._add_replica(raft, peer)
            case SetRole():
                return await self._set_role(raft, request)
            case AddVoter(index) if peer is not None:
                return await self._add_member(peer, index)
            case Remove():
                return await self._remove(raft, request, peer)
            case Transfer(name):
                return await self._transfer(name)
        return Rejection("unexpected request")

    def _report_state(self, peer: Hello | None, index: int) -> NodeState:
        node, raft = self._node, self._node.raft
        if raft is None:
            return NodeState(not node.replica, 0, {}, "", False, rebuilding=node.rebuilding)
        known = {one: node.addresses[one] for one in raft.members if one in node.addresses}
        out = peer is not None and peer.member not in raft.members and raft.applied >= index > 0
        may_rejoin = peer is not None and _may_be_replica(raft, peer)
        leader = name_of(raft.leader or "")
        if node.join_refusal:  # discovery must not mistake it for the cluster
            known, leader = {}, ""
        return NodeState(
            False,
            raft.applied,
            known,
            leader,
            out,
            node.drained,
            may_rejoin,
            node.rebuilding,
            {name: at for name, at in node.former_peers.items() if not _named(raft.members, name)},
            node.report_to(peer),
            b"" if peer is None or peer.member in raft.members else node.join_challenge(),
            raft.stalled,
        )

    def _promise(self, peer: Hello | None) -> Reply:
        """Grant a promise to the first node that requests one, and never to another."""
        node = self._node
        if peer is None or node.raft is not None:
            return Rejection("this node is part of a cluster already")
        if reason := self._versions.unsupported_reason(peer):
            return Rejection(reason)
        if node.replica:
            return Rejection("a replica does not form a cluster")
        promised_to = load_promise(node.directory)
        if promised_to is None:
            save_promise(node.directory, peer.name)
        elif promised_to != peer.name:
            return Rejection(f"this node has promised to let {promised_to} form the cluster")
        return Done()

    def _join_rejection(self, peer: Hello | None, *, replica: bool = False) -> Rejection | None:
        """Return the reason why `peer` cannot become a member, or None."""
        raft = self._node.raft
        if raft is None:
            return Rejection("this node is not part of a cluster yet")
        if peer is None:
            return Rejection("unexpected request")
        if reason := self._node.join_refusal:
            return Rejection(f"{self._node.name} is {reason}: join a current member")
        if reason := self._versions.rejection_reason(peer):
            return Rejection(reason)
        replaceable = raft.replicas - raft.peers.reachable() if replica else frozenset()
        if _named(raft.members - replaceable - {peer.member}, peer.name):
            return Rejection(
                f"a member named {peer.name} already exists: choose another name, or remove that "
                "member first if its data is lost"
            )
        for one in raft.peers.reachable() | {raft.member}:
            if one != peer.member and self._node.addresses.get(one) == peer.address:
                host, port = peer.address
                return Rejection(
                    f"{peer.name} advertises {host}:{port}, which {name_of(one)} already uses: "
                    "each member needs an address or a port of its own"
                )
        return None

    def _redirect_to_leader(self) -> Rejection | None:
        """Return a redirect to the leader, or None if this member can handle the request."""
        raft = self._node.raft
        if raft is None:
            return Rejection("this node is not part of a cluster yet")
        if raft.ready:
            return None
        leader = self._node.addresses.get(raft.leader or "")
        return Rejection(
            "this node is not the leader", leader if not raft.leading else None, again=True
        )

    async def _serve_copy(self, reader: FrameReader, writer: FrameWriter) -> None:
        refused = self._redirect_to_leader()
        raft = self._node.raft
        if refused is not None or raft is None:
            await writer.write(
                encode(refused or Rejection("this node is not part of a cluster yet"))
            )
            return
        raft.snapshots.lent += 1
        try:
            await self._send_copy(raft, reader, writer)
        finally:
            raft.snapshots.lent -= 1

    async def _send_copy(self, raft: Raft, reader: FrameReader, writer: FrameWriter) -> None:
        folder = await self._node.snapshot()
        meta = load(folder)
        assert meta is not None
        digest = new_digest()
        with (folder / meta.file).open("rb") as file:
            named = msgspec.structs.replace(meta, addresses=dict(self._node.addresses))
            await writer.write(encode(named))
            while piece := await asyncio.to_thread(file.read, PIECE_BYTES):
                digest.update(piece)
                await asyncio.wait_for(writer.write(piece), STALLED_COPY_SECONDS)
        if digest.digest() != meta.digest:
            raft.call(lambda: raft.snapshots.discard_damaged(meta))
        await writer.write(b"")
        while (frame := await asyncio.wait_for(reader.read(), STALLED_COPY_SECONDS)) is not None:
            request = decode_request(frame)
            reply: Reply = Rejection("unexpected request")
            if isinstance(request, FetchEntries):
                entries, commit = await _await(_committed(raft, request.start))
                if entries is not None:
                    reply = Entries(entries, commit)
            await writer.write(encode(reply))

    async def _add_member(self, peer: Hello, index: int) -> Reply:
        raft = self._node.raft
        assert raft is not None
        if peer.member in raft.members:
            return Done()
        if peer.member in raft.configuration.removed:
            return Rejection(f"{peer.name} was removed: it must join again")
        if peer.cluster != raft.journal.identity.cluster:  # it could never acknowledge an entry
            return Rejection(f"{peer.name} has the data of another cluster: it must join again")
        if raft.commit - index > BEHIND_MAX:
            return Rejection(
                f"{peer.name} is {raft.commit - index} entries behind: it must join again"
            )
        await self._require_connection(peer.member, peer.address)
        host, port = peer.address
        log.info("%s was added as a member at %s:%d", peer.member, host, port)
        async with self._versions.lock:
            return self._join_rejection(peer) or await self._change(
                raft, MemberChange(ADD, peer.member, host, port)
            )

    async def _require_connection(self, member: str, address: Address) -> None:
        """Raft works over a connection from either end, but streams to a voter need their own."""
        if not await self.reaches(member, address):
            raise NotJoined(
                f"{self._node.name} cannot connect to {name_of(member)} at "
                f"{format_address(address)}: open that port, or correct the advertised address"
            )

    async def _add_replica(self, raft: Raft, peer: Hello) -> Reply:
        if not _may_be_replica(raft, peer):
            return Rejection(
                f"{peer.name} was removed or belongs to another cluster: it must join again"
            )
        await self._versions.enable_replicas()
        async with self._versions.lock:
            if peer.member in raft.members:
                return Done()
            if (refused := self._join_rejection(peer, replica=True)) is not None:
                return refused
            for replaced in _named(raft.replicas, peer.name):
                reply = await self._change(raft, MemberChange(EXPIRE, replaced, "", 0))
                if isinstance(reply, Rejection):
                    return reply
            log.info("adding %s as a replica at %s:%d", peer.member, *peer.address)
            return await self._change(raft, MemberChange(ADD_REPLICA, peer.member, *peer.address))

    async def _set_role(self, raft: Raft, request: SetRole) -> Reply:
        name, replica = request.name, request.replica
        if (configuration := await _committed_configuration(raft)) is None:
            return CHANGE_IN_PROGRESS
        found = _named(configuration.members, name)
        if not found:
            return Rejection(f"no member is called {name}")
        member = found[0]
        if (member in configuration.replicas) == replica:
            return Done()
        if _is_outdated(request, configuration):
            return VOTERS_CHANGED
        if replica:
            await roles.check_departure(raft, member, "demote")
            await self._versions.enable_replicas()
        else:
            await roles.check_promotion(raft, member)
            await self._require_connection(member, self._node.addresses.get(member, ("", 0)))
        if member == raft.member:
            return await self._step_down()
        async with self._versions.lock:
            if configuration is not raft.configuration:  # the checks are outdated
                return CHANGE_IN_PROGRESS
            log.info("%s %s", "demoting" if replica else "promoting", member)
            address = self._node.addresses.get(member, ("", 0))
            kind = ADD_REPLICA if replica else ADD
            return await self._change(raft, MemberChange(kind, member, *address))

    async def _remove(self, raft: Raft, request: Remove, peer: Hello | None = None) -> Reply:
        # An expired replica may share the name of a member.
        while (configuration := await _committed_configuration(raft)) is not None:
            found = _named(configuration.removable, request.name)
            # A node that was never added must not remove the member whose name it shares.
            if not found or (peer and peer.name == request.name and peer.member not in found):
                return Done()
            member = min(found, key=lambda each: each in configuration.voters)
            if raft.alone and member == raft.member:
                return Rejection(f"{request.name} is the only member of its cluster")
            if _is_outdated(request, configuration):
                return VOTERS_CHANGED
            await roles.check_departure(raft, member, "remove")
            if member == raft.member:
                return await self._step_down()
            async with self._versions.lock:
                if configuration is not raft.configuration:  # the checks are outdated
                    break
                log.info("removing %s", member)
                reply = await self._change(raft, MemberChange(REMOVE, member, "", 0))
            if isinstance(reply, Rejection) or len(found) == 1:
                return reply
        return CHANGE_IN_PROGRESS

    async def _step_down(self) -> Rejection:
        """Transfer leadership. A leader cannot remove or demote itself; its successor does."""
        reply = await self._transfer(None)
        return (
            reply
            if isinstance(reply, Rejection)
            else Rejection("leadership is transferred first", again=True)
        )

    async def _change(self, raft: Raft, change: MemberChange) -> Reply:
        term = raft.term
        try:
            done, _ = await _await(lambda done: raft.change(change, lambda ok: done(ok, 0)))
        except TimeoutError:
            return NOT_COMMITTED
        if done:
            return Done()
        # A leader that was deposed may have appended the entry, and its successor may commit it.
        return CHANGE_IN_PROGRESS if raft.ready and raft.term == term else NOT_COMMITTED

    async def _transfer(self, name: str | None) -> Reply:
        raft = self._node.raft
        assert raft is not None
        found = _named(raft.members, name)
        if name is not None and not found:
            return Rejection(f"no member is called {name}")
        if found and found[0] == raft.member:
            return Done()
        target = found[0] if found else None
        if target in raft.replicas:
            return Rejection(f"{name} is a replica and cannot lead: promote it first")
        if raft.sole_voter:
            return Rejection(f"{self._node.name} is the only voter: promote a replica first")
        initiated, _ = await _await(lambda done: raft.transfer(target, lambda ok: done(ok, 0)))
        for _ in range(40 if initiated else 0):
            await asyncio.sleep(0.05)
            if not raft.leading and raft.leader not in (None, raft.member):
                return Done()
        return Rejection("that member is not ready to lead", again=True)


def _named(members: frozenset[str], name: str | None) -> list[str]:
    return sorted(member for member in members if name_of(member) == name)


async def _committed_configuration(raft: Raft) -> Configuration | None:
    """Return the configuration, or None during a change, which must not be reported as done."""
    configuration = raft.configuration
    changing, _ = await _await(lambda done: raft.call(lambda: done(raft.changing, 0)))
    return None if changing or configuration is not raft.configuration else configuration


def _is_outdated(request: Remove | SetRole, configuration: Configuration) -> bool:
    return request.voters is not None and request.voters != configuration.voters


def _may_take_effect(reply: Reply | None) -> bool:
    """Whether a change may commit after this reply. None stands for a lost reply."""
    return not isinstance(reply, Rejection) or bool(reply.uncertain)


def _may_be_replica(raft: Raft, peer: Hello) -> bool:
    same_cluster = peer.cluster == raft.journal.identity.cluster
    return same_cluster and peer.member not in raft.configuration.removed


def _meta(frame: bytes) -> Meta:
    try:
        return msgspec.msgpack.decode(frame, type=Meta)
    except DECODE_ERRORS:
        raise NotJoined("the peer did not send a snapshot") from None


def _committed(raft: Raft, start: int) -> Callable[[Callable[[Any, int], None]], None]:
    return lambda done: raft.committed(start, ENTRIES_BYTES, done)


async def _await(ask: Callable[[Callable[[Any, int], None]], None]) -> tuple[Any, int]:
    """Await the result of a callback-based request to the tick thread."""
    loop = asyncio.get_running_loop()
    future: asyncio.Future[tuple[Any, int]] = loop.create_future()

    def answered(value: Any, number: int) -> None:
        if not future.done():
            future.set_result((value, number))

    def called(value: Any, number: int) -> None:
        loop.call_soon_threadsafe(answered, value, number)

    ask(called)
    async with asyncio.timeout(DEADLINE_SECONDS):
        return await future
