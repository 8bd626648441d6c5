"""A node returns the free pages between live allocations to the system."""

import platform
import re
from pathlib import Path

import pytest

from hexhub import config
from hexhub.node.background import background_tasks

MEGABYTE = 1 << 20


def resident_bytes():
    return int(re.search(r"RssAnon:\s+(\d+)", Path("/proc/self/status").read_text())[1]) << 10


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only glibc retains these pages")
async def test_task_releases_a_fragmented_heap(hub):
    settings = config.load({"UPSTREAM_ENABLED": "false"}, checkout=hub.folder)
    tasks = {each.name: each for each in background_tasks.configured(hub.hub, settings)}
    buffers = [b"x" * (MEGABYTE // 16) for _ in range(2000)]
    buffers = buffers[::10]
    before = resident_bytes()
    await tasks["memory_release"].step()
    assert before - resident_bytes() > 50 * MEGABYTE
