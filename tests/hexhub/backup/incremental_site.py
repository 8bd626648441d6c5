"""A hub with incremental backups in S3."""

import asyncio
from datetime import timedelta

import pytest

from hexhub.backup.incremental.bucket_backend import connect
from hexhub.domain.operations import backups
from hexhub.schema import Release
from hexhub.storage.s3 import retries
from tests.hexhub.cli.commands import operated, run
from tests.hexhub.cli.diagnostics.route_checks import check_backups
from tests.hexhub.storage import buckets
from tests.hexhub.storage.maintenance import publish

PASSPHRASE = "correct horse battery"


class Site:
    """A hub with one release, its backup bucket, and a machine without a node."""

    def __init__(self, node, bucket, faults, settings, folder):
        self.node, self.bucket, self.faults = node, bucket, faults
        self.settings, self.folder = settings, folder
        self.hub, self.schedule = node.hub.hub, node.hub.hub.backups
        self.passphrase = folder / "passphrase"
        self.passphrase.write_text(PASSPHRASE)

    async def back_up(self, **later):
        self.node.hub.clock.ahead += timedelta(**later or {"minutes": 5})
        self.faults.seen.clear()
        return await self.schedule.run(self.hub.backup_source())

    async def offline(self, command, *arguments, **environ):
        if command != "list":
            arguments += ("--passphrase-file", str(self.passphrase))
        environ |= self.settings | {"DATA_DIR": str(self.folder / "new/data")}
        words = ("backup", command, self.schedule.location, *arguments)
        return await asyncio.to_thread(run, *words, environ=environ)

    async def keys(self):
        return {item["Key"] async for item in self.bucket.connection.list_keys("")}

    async def names(self):
        return [entry.name for entry in await self.bucket.entries()]

    async def delete_releases(self):
        await self.hub.store.transact(lambda tx: [tx.delete(row) for row in tx.scan(Release)])

    async def take_lease(self, **later):
        cluster, now = self.hub.node.status().cluster, self.hub.now() + timedelta(**later)
        await self.hub.store.transact(backups.acquire_lease, "token", cluster, "hub2", now)


@pytest.fixture
async def site(s3_server, tmp_path, monkeypatch):
    monkeypatch.setattr(retries, "TRIES", 1)
    monkeypatch.setattr("hexhub.backup.secret.COST", 16)
    monkeypatch.setattr("hexhub.cli.doctor.run_checks", check_backups)
    direct = await buckets.make_bucket(s3_server, prefix="hub")
    async with buckets.faulty(s3_server) as (endpoint, faults), connect(direct) as bucket:
        settings = {
            "HEXHUB_BACKUP_DIR": f"s3://{direct.name}/hub",
            "HEXHUB_BACKUP_EVERY": "5m",
            "HEXHUB_BACKUP_KEEP": "1",
            "HEXHUB_BACKUP_PASSPHRASE": PASSPHRASE,
            "HEXHUB_BACKUP_S3_ENDPOINT": endpoint,
            "HEXHUB_BACKUP_S3_ACCESS_KEY_ID": direct.access_key_id,
            "HEXHUB_BACKUP_S3_SECRET_ACCESS_KEY": direct.secret_access_key,
        }
        async with operated(tmp_path / "old", **settings) as node:
            site = Site(node, bucket, faults, settings, tmp_path)
            monkeypatch.setattr("hexhub.cli.maintenance.backup_locations.now", site.hub.now)
            monkeypatch.setattr("hexhub.cli.diagnostics.node_findings.now", site.hub.now)
            site.acorn = await publish(node.hub, "acorn")
            yield site
