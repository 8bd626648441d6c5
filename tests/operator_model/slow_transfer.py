"""Runs inside a node: slows the transfer of objects, so that commands overtake replication."""

import asyncio
from datetime import timedelta

from cluster.transport.streams import FrameWriter
from hexhub.backup.incremental import exclusion
from hexhub.domain.operations import backups
from hexhub.sites.operator.maintenance import storage

BYTES_PER_S = 50_000
FRAME_S_MAX = 3.0
"""Below the timeout for one frame, so that transfers are slow but do not fail."""
MARK = b"contents.tar.gz"
"""An entry of every tarball. It identifies the frames that carry objects."""


def install():
    write = FrameWriter.write

    async def slow_write(self, content):
        if MARK in bytes(content):
            await asyncio.sleep(min(len(content) / BYTES_PER_S, FRAME_S_MAX))
        await write(self, content)

    FrameWriter.write = slow_write
    storage.GRACE_MIN_S = 0  # no object in a test is an hour old
    backups.LEASE, exclusion.RENEW_S = timedelta(seconds=24), 6  # a killed member retains its lease
