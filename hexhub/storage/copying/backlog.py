"""Reports how many referenced objects each member is missing, over the cluster port.

The count is unknown until the first comparison, and again after a snapshot or a promotion. It names
the log index that it covers. Under continuous writes it may never be zero, so a member also reports
the newest index whose objects it stores completely.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

import msgspec

from cluster import ClusterError, Node
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.storage.copying.backfill import Backfill, Backlog
from hexhub.timings import Timings

if TYPE_CHECKING:
    from cluster.transport.streams import FrameReader, FrameWriter, StreamPeer

SERVICE = "backlog"

_backlog = msgspec.msgpack.Decoder(Backlog)


class Backlogs:
    """Client and server of the query. `backfill` is None on a node that never copies objects."""

    def __init__(self, node: Node, backfill: Backfill | None, timings: Timings) -> None:
        self._timings = timings
        self._node = node
        self.backfill = backfill
        self.count_uncopied: Callable[[], int | None] = lambda: None
        """Counts the complete mirror's own files. The task that copies them sets it."""
        if node.clustered:
            node.streams.serve(SERVICE, self._serve)

    async def local(self) -> Backlog:
        """Return this node's backlog."""
        if self.backfill is not None:
            backlog = await self.backfill.backlog()
            return msgspec.structs.replace(backlog, uncopied_files=self.count_uncopied())
        applied = self._node.store.applied
        return Backlog(missing=0, index=applied, complete_index=applied, uncopied_files=0)

    async def of_members(self, names: Iterable[str] | None = None) -> dict[str, Backlog]:
        """Return the backlog of each named member, or of all members. Takes a few seconds at most.

        It is unknown for a member that does not respond.
        """
        names = [each.name for each in self._node.members()] if names is None else list(names)
        return dict(zip(names, await asyncio.gather(*map(self._query, names)), strict=True))

    async def _query(self, name: str) -> Backlog:
        try:
            async with asyncio.timeout(self._timings.backlog_query_s):
                if name == self._node.settings.name:
                    return await self.local()
                if not self._responds(name):
                    return Backlog()
                async with self._node.streams.meet(name, SERVICE) as (peer, reader, _):
                    frame = await reader.read()
            # Another member may have taken over the address.
            return _backlog.decode(frame or b"") if peer.name == name else Backlog()
        except (OSError, TimeoutError, ClusterError, *DECODE_ERRORS):
            return Backlog()

    def _responds(self, name: str) -> bool:
        return any(each.name == name and each.reachable for each in self._node.members())

    async def _serve(self, peer: StreamPeer, reader: FrameReader, writer: FrameWriter) -> None:
        async with asyncio.timeout(self._timings.backlog_query_s):
            await writer.write(msgspec.msgpack.encode(await self.local()))
