"""Querying the other members for their missing objects."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

from hexhub.storage.copying.backfill import Backlog
from hexhub.storage.copying.backlog import Backlogs
from tests.hexhub.storage.peer_nodes import storage_nodes


def serve(one, backlog):
    node = SimpleNamespace(
        clustered=True, streams=one.streams, members=one.members, settings=one, store=one
    )
    return Backlogs(
        node,
        backlog and SimpleNamespace(backlog=AsyncMock(return_value=backlog)),
        one.clock.timings,
    )


async def test_a_member_that_cannot_report_its_backlog_is_unknown(tmp_path):
    behind = Backlog(missing=2, index=9, complete_index=4)
    async with storage_nodes(tmp_path, 5) as (local, peer, down, moved, partitioned):
        for one in (peer, down, moved, partitioned):
            serve(one, behind)
        local.applied, partitioned.reachable = 7, False
        down.stop_responding()
        moved.address = peer.address
        assert await serve(local, None).of_members() == {
            local.name: Backlog(missing=0, index=7, complete_index=7, uncopied_files=0),
            peer.name: behind,
            **{one.name: Backlog() for one in (down, moved, partitioned)},
        }
