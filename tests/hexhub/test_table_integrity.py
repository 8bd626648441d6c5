"""Damaged tables as an operator sees them: backups, health checks, `doctor` and `tables check`."""

import asyncio
import hashlib
import json

import msgspec
import pytest

from cluster import Damaged, files
from cluster.consensus import snapshots
from hexhub.backup import InvalidBackup
from hexhub.backup.archive import read, write
from hexhub.backup.restoring import restore
from hexhub.cli.common import transfers
from hexhub.errors import Unavailable
from hexhub.runtime.local import private_files
from tests.cluster.damage import PAGE, overwrite, snapshot_file, state_file, zero_pages
from tests.hexhub.backup.archives import backup
from tests.hexhub.cli.commands import operated
from tests.hexhub.cli.diagnostics.route_checks import check_tables
from tests.hexhub.storage.maintenance import publish, run_task


@pytest.fixture
async def node(tmp_path, monkeypatch):
    monkeypatch.setattr("hexhub.cli.doctor.run_checks", check_tables)
    async with operated(tmp_path / "hub") as node:
        await publish(node.hub, "acorn")
        yield node


async def test_verify_rejects_a_backup_of_damaged_tables(node, tmp_path, monkeypatch):
    member = node.hub.hub.node
    folder = await member.snapshot()
    # Older releases took snapshots of damaged tables, whose checksums are therefore correct.
    file = snapshot_file(folder.parent)
    overwrite(file, [3 * PAGE], bytes(PAGE))
    digest = hashlib.blake2b(file.read_bytes(), digest_size=32).digest()
    meta = msgspec.structs.replace(snapshots.load(folder), digest=digest)
    (folder / "META").write_bytes(msgspec.msgpack.encode(meta))
    monkeypatch.setattr(member, "snapshot", lambda: asyncio.sleep(0, folder))
    path = await backup(node.hub, tmp_path / "backup.tar.gz", passphrase=None)
    with pytest.raises(InvalidBackup, match=r"cannot be restored: snap-.* is damaged"):
        await restore.FileBackup(path).verify(lambda size: None)


async def test_verify_compares_the_tables_with_the_header(node, tmp_path, monkeypatch):
    monkeypatch.setattr(write, "_encrypted_keys", lambda view: {write.settings.SIGNING_KEY: b"x"})
    monkeypatch.setattr(write.encryption, "decrypt", lambda *arguments: None)
    path = await backup(node.hub, tmp_path / "backup.tar.gz", passphrase=None)
    with pytest.raises(InvalidBackup, match="signing key"):
        read.verify(path)


async def test_verify_without_scratch_space_does_not_blame_the_backup(node, tmp_path, monkeypatch):
    path = await backup(node.hub, tmp_path / "backup.tar.gz", passphrase=None)
    monkeypatch.setattr("tempfile.tempdir", str(path))
    with pytest.raises(Unavailable, match="set TMPDIR"):
        read.verify(path)


async def test_a_backup_replaces_a_damaged_snapshot_first(node, tmp_path):
    folder = await node.hub.hub.node.snapshot()
    zero_pages(snapshot_file(folder.parent), b"acorn")
    assert read.verify(await backup(node.hub, tmp_path / "b.tar.gz", passphrase=None)).objects == 1


async def test_damage_fails_backups_and_health_checks_and_requests_a_rebuild(node, tmp_path):
    hub = node.hub.hub
    assert "intact at entry" in (await node("tables", "check")).out
    assert (await node("doctor")).code == 0
    # A leaked page is damage that no read can stumble over while the test runs.
    data = state_file(hub.node.settings.directory)
    hub.node._rows._record_damage(f"{data} is damaged: a page is leaked")
    with pytest.raises(Damaged):
        await backup(node.hub, tmp_path / "backup.tar.gz", passphrase=None, tables_only=True)
    assert list(tmp_path.glob("backup*")) == []
    for path in ("/health/read", "/health/ready"):
        response = await node.hub.nobody.get(path)
        assert (response.status, json.loads(response.body)["status"]) == (503, "tables damaged")
    assert (await node("tables", "check")).code == 7
    assert "a page is leaked" in (await node("doctor")).out
    await run_task(node.hub, "table_rebuild")
    assert hub.reopen.is_set()


async def test_a_failed_snapshot_transfer_fails_readiness_and_doctor(node):
    member = node.hub.hub.node
    member.raft.snapshots._failure = (member.store.applied + 1000, "No space left on device")
    assert (await node.hub.nobody.get("/health/ready")).status == 503
    result = await node("doctor")
    assert (result.code, "No space left" in result.out) == (1, True)


async def test_secrets_and_backups_are_durable_when_they_are_reported(node, tmp_path, monkeypatch):
    durable = set()
    monkeypatch.setattr(files, "sync_directory", lambda path: durable.update(path.iterdir()))
    private_files.replace(tmp_path / "secret", "new")
    assert tmp_path / "secret" in durable
    with transfers.replacing(tmp_path / "download"):
        pass
    assert tmp_path / "download" in durable
    assert await backup(node.hub, tmp_path / "b.tar.gz", passphrase=None) in durable
