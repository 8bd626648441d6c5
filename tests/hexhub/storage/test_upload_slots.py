"""Uploads wait for a slot."""

import asyncio
import math
import tracemalloc
from contextlib import AsyncExitStack

import pytest

from hexhub.errors import Unavailable
from hexhub.storage.disk import upload_slots
from hexhub.storage.disk.upload_slots import UPLOADS_MAX, UPLOADS_PER_SENDER_MAX, UploadSlots
from hexhub.storage.spool import Spool
from tests.support.packages import tarball


async def is_granted(slots, sender, size=0):
    async def hold():
        async with slots.hold(sender, size):
            pass

    task = asyncio.create_task(hold())
    await asyncio.sleep(0)
    is_done = task.done()
    task.cancel()
    await asyncio.wait([task])
    return is_done


async def test_more_simultaneous_publishes_than_slots_succeed(mara):
    names = [f"lib{number}" for number in range(UPLOADS_PER_SENDER_MAX + 8)]
    published = [mara.publish(tarball(name, "1.0.0", {"mix.exs": b""})) for name in names]
    assert {each.status for each in await asyncio.gather(*published)} == {201}


async def test_a_sender_delays_no_other_and_uploads_delay_no_download():
    slots = UploadSlots(lambda: math.inf)
    async with AsyncExitStack() as stack:
        for _ in range(UPLOADS_PER_SENDER_MAX):
            await stack.enter_async_context(slots.hold("acme", 0))
        assert [await is_granted(slots, each) for each in ("acme", "mara")] == [False, True]
        for number in range(UPLOADS_MAX - UPLOADS_PER_SENDER_MAX):
            await stack.enter_async_context(slots.hold(str(number), 0))
        assert [await is_granted(slots, each) for each in ("mara", None)] == [False, True]
    assert await is_granted(slots, "acme")


async def test_an_upload_waits_for_the_space_of_others():
    slots = UploadSlots(lambda: 100)
    async with slots.hold("acme", 60):
        granted = [await is_granted(slots, "mara", size) for size in (40, 41, 1000)]
    assert granted == [True, False, True]


async def test_an_upload_is_refused_after_the_deadline(monkeypatch):
    timeout, slots = asyncio.timeout, UploadSlots(lambda: 100)
    async with slots.hold("acme", 60):
        monkeypatch.setattr(asyncio, "timeout", lambda s: timeout(s - upload_slots.WAIT_S))
        with pytest.raises(Unavailable, match="in 120 seconds"):
            await slots.hold("acme", 60).__aenter__()
    assert await is_granted(slots, "acme", 100)


async def test_an_upload_buffers_less_than_a_megabyte(tmp_path):
    async def chunks():
        for _ in range(40):
            yield bytes(200_000)

    tracemalloc.start()
    try:
        async with Spool(tmp_path).take(chunks(), 1 << 30, in_memory=True) as spooled:
            peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert (spooled.size, peak < 1 << 20) == (8_000_000, True)


async def test_the_waiting_uploads_of_a_sender_are_limited(monkeypatch):
    monkeypatch.setattr(upload_slots, "WAITING_PER_SENDER_MAX", 1)
    slots = UploadSlots(lambda: 100)
    async with slots.hold("acme", 60):
        waiting = asyncio.create_task(slots.hold("acme", 60).__aenter__())
        await asyncio.sleep(0)
        with pytest.raises(Unavailable, match="of your uploads are waiting"):
            await slots.hold("acme", 1).__aenter__()
        assert await is_granted(slots, "mara", 1)
        waiting.cancel()
        await asyncio.gather(waiting, return_exceptions=True)
