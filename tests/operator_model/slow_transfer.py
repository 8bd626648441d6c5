"""Runs inside a node: slows transfers so that commands overtake them, and simulates a full disk."""

import asyncio
import os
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
FULL_DISK = "full-disk"
"""While DATA_DIR has this file, its volume has 40 MiB free. Other steps move that directory."""
NEARLY_FULL_DISK = "nearly-full-disk"
"""Likewise with 700 MiB, which is more than the caching pause requires."""
FREE_BYTES = {FULL_DISK: 40 << 20, NEARLY_FULL_DISK: 700 << 20}


def _report_full_disk(path, statvfs=os.statvfs):
    found, data = statvfs(path), os.environ.get("DATA_DIR")
    for marker, free in FREE_BYTES.items():
        if data and str(path).startswith(data) and os.path.exists(os.path.join(data, marker)):
            blocks = free // found.f_frsize
            return os.statvfs_result((*found[:3], blocks, blocks, *found[5:]))
    return found


def install():
    os.statvfs = _report_full_disk
    write = FrameWriter.write

    async def slow_write(self, content):
        if MARK in bytes(content):
            await asyncio.sleep(min(len(content) / BYTES_PER_S, FRAME_S_MAX))
        await write(self, content)

    FrameWriter.write = slow_write
    storage.GRACE_MIN_S = 0  # no object in a test is an hour old
    backups.LEASE, exclusion.RENEW_S = timedelta(seconds=24), 6  # a killed member retains its lease
