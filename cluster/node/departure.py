"""Records that a node left or was removed, and archives its data when it closes."""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import TYPE_CHECKING

from cluster import markers
from cluster.configuration import name_of
from cluster.maintenance import recovery
from cluster.membership.forming import load_former_peers, save_former_peers
from cluster.node.network import Network

if TYPE_CHECKING:
    from cluster.node.node import Node

log = logging.getLogger("cluster.node")


class Departure:
    """Maintains `Node.removed`, `Node.former_member` and their marker file."""

    def __init__(self, node: Node, network: Network) -> None:
        self._node = node
        self._network = network
        self.former_peers = load_former_peers(node.settings.directory)
        self.left = False
        """Whether closing the node archives its data."""
        self.starting_over = False
        """Whether the next open starts a separate cluster."""

    def mark_removed(self) -> None:
        """Make this node a former member."""
        self._node.removed = self._node.former_member = True
        try:
            markers.write(
                self._node.settings.directory, markers.FORMER_MEMBER, self._node.raft.member
            )
        except OSError as error:
            log.error("cannot record that this node is no longer a member: %s", error)
        self._node.store.invalidate_all(
            self._node.store.applied
        )  # subscribers drop what they have cached

    def reinstate(self) -> None:
        """A leader still counts this member: its removal was misreported or never committed."""
        with suppress(OSError):
            markers.clear(self._node.settings.directory, markers.FORMER_MEMBER)
            self._node.removed = self._node.former_member = False
            log.warning("%s is still a member of its cluster", self._node.settings.name)

    def finish(self) -> None:
        """Complete a departure, after the data is closed."""
        if self.left:
            self._archive()
        if self.starting_over:
            markers.clear(self._node.settings.directory, markers.FORMER_MEMBER)

    def _archive(self) -> None:
        directory = self._node.settings.directory
        # Without the marker, the empty cluster of the next start would look healthy.
        markers.write(directory, markers.FORMER_MEMBER, self._node.raft.member)
        book = self._network.book.addresses
        others = self._node.raft.members - {self._node.raft.member}
        save_former_peers(directory, {name_of(one): book.get(one, ("", 0)) for one in others})
        recovery.archive_data(directory)
