"""Several members in one process, on the loopback."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

from cluster import ClusterError, Node, NodeSettings, Record, Schema
from cluster.discovery import Fixed, Peer
from tests.cluster import tables
from tests.support.polling import eventually

SECRET = b"the secret of the tests' cluster"
SECONDS = 120.0
"""A generous timeout, so that a busy machine fails no test."""


def get(node: Node, record: type[Record], *key: str) -> Any:
    with node.store.view() as view:
        return view.get(record, *key)


class Members:
    """The nodes of one test, closed at its end."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.nodes: dict[str, Node] = {}

    async def open(self, name: str, schema: Schema = tables.schema, **more: Any) -> Node:
        """Open a member, or a node that is to become one."""
        settings: dict[str, Any] = {
            "directory": self.root / name,
            "disk_reserve": 0,
            "secret": SECRET,
            "bind": ("127.0.0.1", 0),
            "version": "1",
        }
        node = await Node.open(NodeSettings(name=name, **{**settings, **more}), schema)
        self.nodes[name] = node
        return node

    async def reopen(self, name: str, **more: Any) -> Node:
        await self.nodes[name].close()
        return await self.open(name, **more)

    async def join(self, name: str, target: Node, **more: Any) -> Node:
        """Add a member to the cluster of `target`, and wait until it is a voter."""
        node = await self.open(name, **more)
        await node.join(target.address)
        node = await self.reopen(name, **more)
        await eventually(lambda: node.raft.standing)
        return node

    async def three(self, **more: Any) -> tuple[Node, Node, Node]:
        """a leads; b and c have joined."""
        a = await self.open("a", **more)
        b = await self.join("b", a, **more)
        c = await self.join("c", a, **more)
        for node in (a, b, c):
            await node.store.barrier()
            await eventually(lambda node=node: len(node.raft.peers.reachable()) == 2)  # type: ignore[misc]
        return a, b, c

    async def leader(self, *nodes: Node) -> Node:
        """Wait until one of these nodes is the leader, and return it."""
        await eventually(lambda: any(node.raft.ready for node in nodes))
        return next(node for node in nodes if node.raft.ready)

    async def close(self) -> None:
        await asyncio.gather(*(node.close() for node in self.nodes.values()))


class FakeDiscovery:
    """A discovery that returns the members that the test adds."""

    def __init__(self, *nodes: Node) -> None:
        self.found = peers_of(*nodes)
        self.asked = 0

    async def peers(self) -> list[Peer]:
        self.asked += 1
        return self.found

    async def rounds(self, count: int) -> None:
        """Wait until the nodes have run discovery this many more times in total."""
        enough = self.asked + count
        await eventually(lambda: self.asked >= enough)

    async def close(self) -> None: ...


def peers_of(*nodes: Node) -> list[Peer]:
    return [Peer(node.settings.name, *node.address) for node in nodes]


def known(*nodes: Node) -> Fixed:
    """A discovery that returns these members."""
    return Fixed(peers_of(*nodes))


async def written(node: Node, work: Any, *args: Any) -> Any:
    """Run a transaction, and retry it while there is no leader."""
    while True:
        try:
            return await node.store.transact(work, *args)
        except ClusterError:
            await asyncio.sleep(0.05)
