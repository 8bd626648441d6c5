"""A hub with one release, one cached file and a backup directory."""

import asyncio
import hashlib
from contextlib import asynccontextmanager
from datetime import timedelta

import msgspec

from hexhub.backup import catalog
from hexhub.backup.reserve import Reserve
from hexhub.schema import CachedFile
from tests.hexhub.backup.command_support import SECRET
from tests.hexhub.cli.commands import operated, run
from tests.hexhub.storage.maintenance import cache_file, path_of, publish

CACHED = b"dependency" * 20_000


class LocalSite:
    def __init__(self, node, folder):
        self.node, self.folder = node, folder
        self.hub, self.clock, self.schedule = node.hub.hub, node.hub.clock, node.hub.hub.backups

    async def back_up(self, **later):
        self.clock.ahead += timedelta(**later or {"minutes": 5})
        return await self.schedule.run(self.hub.backup_source())

    async def offline(self, command, *arguments, location=None, **environ):
        environ |= {"SECRET_KEY_BASE": SECRET, "DATA_DIR": str(self.folder.parent / "new/data")}
        words = ("backup", command, str(location or self.folder), *arguments)
        return await asyncio.to_thread(run, *words, environ=environ)

    def names(self):
        return [each.name for each in catalog.list_directory(self.folder)]

    def blob(self, body):
        name = hashlib.sha256(body).hexdigest()
        return self.folder / "blobs" / name[:3] / name

    def live(self, body):
        return path_of(self.node.hub.folder / "data/storage", body)

    def used(self):
        files = (*self.folder.glob("blobs/*/*"), *self.folder.glob("hexhub-*"))
        return sum(each.stat().st_size for each in files)

    def limit_volume(self, monkeypatch, size):
        monkeypatch.setattr(Reserve, "room", lambda _: max(0, size - self.used()))

    async def evict(self):
        await self.hub.store.transact(lambda tx: [tx.delete(row) for row in tx.scan(CachedFile)])

    async def mark_removed(self):
        def mark(tx):
            (row,) = tx.scan(CachedFile)
            tx.put(msgspec.structs.replace(row, removed_at=self.hub.now()))

        await self.hub.store.transact(mark)


@asynccontextmanager
async def local_site(tmp_path, monkeypatch, kind, name="old"):
    folder = tmp_path / "backups"
    settings = {"HEXHUB_BACKUP_DIR": str(folder), "HEXHUB_BACKUP_KEEP": "2"}
    async with operated(
        tmp_path / name, SECRET_KEY_BASE=SECRET, HEXHUB_BACKUP_TYPE=kind, **settings
    ) as node:
        site = LocalSite(node, folder)
        monkeypatch.setattr("hexhub.cli.maintenance.backup_locations.now", site.hub.now)
        site.acorn = await publish(node.hub, "acorn")
        await cache_file(node.hub, CACHED)
        yield site
