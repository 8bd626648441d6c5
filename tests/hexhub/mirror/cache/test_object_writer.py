"""Downloaded files share writes, and memory stays bounded while the disk is slow."""

import asyncio

import pytest

from hexhub.errors import StorageFull
from hexhub.formats.crypto.checksum import sha256
from hexhub.mirror.cache.object_writer import BATCH_BYTES_MAX, PENDING_BYTES_MAX, ObjectWriter
from hexhub.storage import spool
from hexhub.storage.spool import Spool
from hexhub.timings import Timings
from tests.support.polling import eventually


class Disk:
    def __init__(self):
        self.batches, self.error, self.ready = [], None, asyncio.Event()
        self.ready.set()

    async def keep_many(self, objects):
        await self.ready.wait()
        if self.error:
            raise self.error
        self.batches.append([each.read() for each in objects])


@pytest.fixture
def disk():
    return Disk()


@pytest.fixture
async def writer(disk, tmp_path, monkeypatch):
    monkeypatch.setattr(spool, "IN_MEMORY_MAX", 1 << 18)  # the writer receives no larger file
    instance = ObjectWriter(disk, Spool(tmp_path), Timings(mirror_store_delay_s=3600))
    yield instance
    await instance.close()


def store(writer, data, *, can_wait=True):
    return asyncio.create_task(writer.store(data, sha256(data), can_wait=can_wait))


async def test_a_file_that_cannot_wait_takes_the_queued_ones_along(writer, disk):
    queued = [store(writer, b"a"), store(writer, b"b")]
    await eventually(lambda: writer.pending == 2)
    assert not any(each.done() for each in queued)
    await asyncio.gather(store(writer, b"c", can_wait=False), *queued)
    assert (disk.batches, writer.pending) == ([[b"a", b"b", b"c"]], 0)


async def test_every_caller_receives_a_failure_and_later_writes_succeed(writer, disk):
    disk.error = StorageFull("the disk is full")
    callers = store(writer, b"a"), store(writer, b"b", can_wait=False)
    assert await asyncio.gather(*callers, return_exceptions=True) == [disk.error] * 2
    disk.error = None
    await store(writer, b"c", can_wait=False)
    assert disk.batches == [[b"c"]]


async def test_a_canceled_caller_does_not_affect_its_batch(writer, disk):
    canceled, other = store(writer, b"a"), store(writer, b"b")
    await eventually(lambda: writer.pending == 2)
    canceled.cancel()
    writer.hurry()
    await other
    assert (b"b" in disk.batches[0], writer.pending) == (True, 0)


async def test_a_slow_disk_ends_serving_from_memory_and_batches_stay_bounded(writer, disk):
    disk.ready.clear()
    data = bytes(1 << 18)
    count = PENDING_BYTES_MAX // len(data)
    callers = [store(writer, data) for _ in range(count)]
    await eventually(lambda: not writer.has_room)
    disk.ready.set()
    writer.hurry()
    await asyncio.gather(*callers)
    assert writer.has_room
    assert sum(map(len, disk.batches)) == count
    assert max(map(len, disk.batches)) * len(data) == BATCH_BYTES_MAX
