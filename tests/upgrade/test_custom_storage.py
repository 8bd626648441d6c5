"""A storage backend written against the protocol of f7dc888 still runs a node."""

import asyncio
from dataclasses import dataclass

import pytest

from hexhub.clock import utc_now
from hexhub.errors import NotFound
from hexhub.node.wiring import components
from hexhub.services.integrity.storage_integrity import IntegrityReport
from hexhub.storage import Storage
from hexhub.storage.ownership.storage_ownership import DeletionRefused
from tests.hexhub import hubs
from tests.hexhub.packages import docs, package

pytestmark = pytest.mark.subject("storage")


@dataclass
class MemoryBlob:
    data: bytes
    size: int
    path: None = None

    async def read(self):
        return self.data

    async def chunks(self, start, end):
        yield self.data[start:end]


class MemoryStorage:
    """Has exactly the members of that release's protocol. Never add one."""

    damaged = repaired = behind = 0

    def __init__(self, objects):
        self._objects = objects

    async def put(self, spooled):
        self._objects[spooled.checksum] = await asyncio.to_thread(spooled.read)

    async def keep(self, spooled):
        await self.put(spooled)

    async def open(self, checksum):
        if checksum not in self._objects:
            raise NotFound
        return MemoryBlob(self._objects[checksum], len(self._objects[checksum]))

    async def names(self):
        for checksum, data in list(self._objects.items()):
            yield checksum, len(data), utc_now()

    async def redirect(self, checksum):
        return None

    async def sweep(self, keep, *, older_than_s, applied=0):
        unreferenced = self._objects.keys() - set(keep)
        for checksum in unreferenced:
            await self.erase(checksum)
        return len(unreferenced)

    async def writable(self):
        return True

    async def erase(self, checksum):
        self._objects.pop(checksum, None)

    async def close(self):
        pass


@pytest.fixture
def objects(monkeypatch):
    stored = {}

    async def open_storage(config):
        return MemoryStorage(stored)

    monkeypatch.setattr(components, "open_storage", open_storage)
    return stored


def test_the_protocol_requires_no_new_member():
    def members(kind):
        return {name for name in vars(kind) if not name.startswith("_")}

    assert members(Storage) - members(MemoryStorage) == {"damage"}  # which has a default


async def test_a_node_publishes_serves_and_restarts(tmp_path, objects):
    async with hubs.running(tmp_path) as hub:
        mara = await hub.user("mara", admin=True)
        assert (await mara.publish(package("oak"))).status == 201
        path = "/api/packages/oak/releases/1.0.0/docs"
        assert (await mara.post(path, data=docs())).status == 201
    assert package("oak") in objects.values()

    async with hubs.running(tmp_path) as hub:
        assert (await hub.nobody.get("/tarballs/oak-1.0.0.tar")).body == package("oak")
        assert (await hub.nobody.get("/docs/oak-1.0.0.tar.gz")).body == docs()
        admin = await hub.key("mara", "admin")
        for path in ("/health", "/health/ready", "/metrics", "/api/admin/storage"):
            assert (await admin.get(path)).status == 200, path


async def test_damage_is_found_and_nothing_is_deleted(tmp_path, objects):
    async with hubs.running(tmp_path) as hub:
        mara = await hub.user("mara")
        for name in ("oak", "elm", "fir"):
            await mara.publish(package(name))
        oak, elm, _ = objects
        objects[b"\0" * 32] = b"unreferenced"
        objects[oak] = b"corrupt"
        del objects[elm]

        report = IntegrityReport()
        await hub.hub.files.integrity.verify(report, deep=True, repair=False)
        found = {each.object: each.problem for each in report.damaged}
        assert found == {oak.hex(): "corrupt", elm.hex(): "missing"}
        with pytest.raises(DeletionRefused, match="custom storage backend"):
            await hub.hub.files.collector.sweep(0)
        assert len(objects) == 3
