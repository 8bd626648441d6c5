"""Intercepts the proposals between a store and Raft."""

from __future__ import annotations

from collections.abc import Callable

from cluster import Node
from cluster.storage.state_machine import Applied

ResultCallback = Callable[[Applied | None, bool], None]


class Link:
    """Intercepts the proposals between a store and its consensus layer."""

    ready = alone = sole_voter = sole_lease_holder = lease_valid = True
    lease_seconds = 1.0
    cut_off = False

    def __init__(self, node: Node) -> None:
        self.node = node
        self.real = node.raft
        self.sent: list[bytes] = []
        node.store.attach(self)

    def read(self, callback: Callable[[int | None], None]) -> None:
        self.real.read(callback)

    def settle(self, index: int, callback: Callable[[int | None], None]) -> None:
        self.real.settle(index, callback)

    def propose(self, entry: bytes, callback: ResultCallback) -> None:
        self.sent.append(entry)
        self.forward(entry, callback)

    def forward(self, entry: bytes, callback: ResultCallback) -> None:
        self.real.propose(entry, callback)
