"""A node's listener, its address book and its connections to other members."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any

from cluster.consensus.raft import Raft
from cluster.errors import (
    NotJoined,
)
from cluster.membership.announcements import Announcements, update_former_addresses
from cluster.membership.connection_manager import (
    ADDRESSES,
    AddressBook,
    ConnectionManager,
)
from cluster.membership.duplicates import Duplicates
from cluster.membership.membership import LocalNode, Membership
from cluster.membership.versions import Versions
from cluster.transport.handshake import Address, Hello, Link, close_socket
from cluster.transport.streams import Streams

if TYPE_CHECKING:
    from cluster.node.node import Node

NOT_CONFIGURED = "clustering is not configured: this node has no secret or bind address"


class Network:
    """The components are None until `listen` and `connect` create them."""

    def __init__(self, node: Node, versions: Versions, hello: Callable[[], Hello]) -> None:
        self._node = node
        self.versions = versions
        self.hello = hello
        self.book = AddressBook(node.settings.directory / ADDRESSES)
        self.address: Address = (node.settings.advertise, 0)
        self.streams: Streams | None = None
        self.membership: Membership | None = None
        self.mesh: ConnectionManager | None = None
        self.duplicates: Duplicates | None = None

    async def listen(self, local_node: Callable[[], LocalNode]) -> None:
        """Accept connections and membership requests, if clustering is configured."""
        settings = self._node.settings
        if settings.secret is None or settings.bind is None:
            return
        self.streams = Streams(
            settings.secret,
            hello=self.hello,
            refuses=self._rejection_reason,
            resolve=self.resolve,
            on_raft=self._on_raft,
        )
        self.streams.unsupported_reason = self.versions.unsupported_reason
        self.membership = Membership(local_node(), self.versions)
        host, port = await self.streams.listen(settings.bind)
        self.address = (settings.advertise or host, port)

    def connect(
        self,
        raft: Raft,
        former_address: Address | None,
        copy: str,
        suspend: Callable[[str], None],
        spawn: Callable[[Coroutine[Any, Any, None]], None],
    ) -> None:
        """Start connecting to the members. `copy` is the result of `duplicates.detect_copy`."""
        settings = self._node.settings
        streams = self.require_streams()
        own = self.hello()
        found = Duplicates(raft, streams, self.book, own, former_address, suspend)
        self.duplicates = found
        spawn(found.announce())
        if copy:
            found.yield_identity(copy)
        else:
            self.book.update({raft.member: self.address})
        earlier = update_former_addresses(settings.directory, former_address, self.address)
        announcements = Announcements(raft, self.require_membership(), self.book, earlier)
        self.mesh = ConnectionManager(
            raft,
            streams,
            self.book,
            settings.discovery,
            self.versions.admit,
            announcements.confirm_move if settings.discovers_other_clusters else None,
        )
        spawn(self.mesh.run())

    def require_streams(self) -> Streams:
        """Raises NotJoined if clustering is not configured."""
        if self.streams is None:
            raise NotJoined(NOT_CONFIGURED)
        return self.streams

    def require_membership(self) -> Membership:
        """Raises NotJoined if clustering is not configured."""
        if self.membership is None:
            raise NotJoined(NOT_CONFIGURED)
        return self.membership

    def resolve(self, member: str) -> Address | None:
        """The address of a member, by name or ID."""
        node = self._node
        return self.book.resolve(member, node.raft.members if node.has_cluster else frozenset())

    def _rejection_reason(self, peer: Hello) -> tuple[str, bool]:
        own = self.hello()
        if not own.cluster:
            return f"{own.name} is not part of a cluster yet", False
        if peer.cluster != own.cluster:
            return f"{own.name} and {peer.name} belong to different clusters", False
        return self.versions.rejection_reason(peer), False

    def _on_raft(self, link: Link) -> None:
        if self.mesh is None or self._node.closed:
            close_socket(link.socket)
        else:
            self.mesh.register_link(link)
