"""Storages of several nodes that reach one another over real links on the loopback."""

from __future__ import annotations

import hashlib
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from unittest.mock import AsyncMock

from cluster import Member
from cluster.transport.handshake import Address, Hello
from cluster.transport.streams import Streams
from hexhub.storage import Spooled
from hexhub.storage.caches.replica_cache import ReplicaCache
from hexhub.storage.disk.disk_reserve import DiskReserve
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.peers.storage import PeerStorage
from hexhub.storage.spool import Spool
from tests.support.clock import ManualClock

SECRET = b"a secret that is long enough, yes"
RESERVE = 1 << 20


class StorageNode:
    """One node: its storage, and the folder behind it."""

    def __init__(
        self, name: str, folder: Path, nodes: dict[str, StorageNode], clock: ManualClock
    ) -> None:
        self.clock = clock
        self.name = name
        self.folder = folder
        self.nodes = nodes
        self.address: Address | None = None
        self.reachable = True
        self.cut_off = False
        self.role = "follower"
        self.applied = 0
        self.schema = 4
        self.streams = Streams(
            SECRET,
            hello=self._hello,
            refuses=lambda hello: ("", False),
            resolve=lambda target: nodes[target].address,
            on_raft=lambda link: link.close(),
        )
        self.local = LocalStorage(folder / "storage", journals=folder / "arriving")
        self.cache = ReplicaCache(folder / "cache", clock)
        self.local.reserve = self.cache.reserve = DiskReserve(folder, RESERVE, clock)
        self.hosted: set[bytes] = set()
        self.storage = PeerStorage(
            self.local,
            Spool(folder / "spool"),
            self.streams,
            name,
            self.members,
            cache=self.cache,
            is_cut_off=lambda: self.cut_off,
            hosted=AsyncMock(return_value=self.hosted),
            clock=clock,
        )

    def _hello(self) -> Hello:
        return Hello(
            cluster="c", member=self.name, name=self.name, version="1", schema=1, address=("h", 1)
        )

    def members(self) -> list[Member]:
        return [
            Member(
                each.name,
                each.role,
                each.reachable,
                each.applied,
                0,
                schema=each.schema,
                replica=each.role == "replica",
            )
            for each in self.nodes.values()
        ]

    def stop_responding(self) -> None:
        """Close the node's listening socket."""
        self.address = ("127.0.0.1", 1)

    def path(self, checksum: bytes) -> Path:
        return self.folder / "storage" / checksum.hex()[:2] / checksum.hex()

    def holds(self, checksum: bytes) -> bool:
        return self.path(checksum).exists()

    async def read(self, checksum: bytes) -> bytes:
        return await (await self.storage.open(checksum)).read()

    def spooled(self, content: bytes) -> Spooled:
        """Return a body as a spooled upload."""
        _, name = tempfile.mkstemp(dir=self.folder)
        Path(name).write_bytes(content)
        return Spooled(Path(name), len(content), hashlib.sha256(content).digest())


@asynccontextmanager
async def storage_nodes(folder: Path, count: int) -> AsyncIterator[list[StorageNode]]:
    """Nodes `n1`, `n2`, … that know one another, and share a clock."""
    clock = ManualClock()
    nodes: dict[str, StorageNode] = {}
    for number in range(1, count + 1):
        name = f"n{number}"
        (folder / name).mkdir()
        nodes[name] = StorageNode(name, folder / name, nodes, clock)
    for node in nodes.values():
        node.address = await node.streams.listen(("127.0.0.1", 0))
    try:
        yield list(nodes.values())
    finally:
        for node in nodes.values():
            await node.storage.close()
        for node in nodes.values():
            await node.streams.close()
